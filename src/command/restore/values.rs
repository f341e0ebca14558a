//! `restore keys` and `restore objects`: undo what has happened to some keys or objects of a running bucket.

use lifeboat_repository::internal::Moment;

use crate::cli::RestoreValues;
use crate::command::output::start_output;
use crate::command::republish::Repair;
use crate::command::{Failure, Outcome};
use crate::exit::Exit;
use lifeboat_repair::internal::{BucketKind, RepublishOptions, Undo};

pub(crate) async fn run(arguments: RestoreValues, kind: BucketKind) -> Outcome {
    let can_draw = start_output(&arguments.output);
    let mut from = arguments.source;
    if from.repo.is_some() {
        // A deletion is no incident, so only the user knows which point is from before it.
        let missing_time = || {
            Failure::new(
                Exit::Usage,
                "with --repo, pass --since and a time before the loss, such as --since '2h ago'",
            )
        };
        from.at = Some(
            from.at
                .or(arguments.since.map(Moment::Time))
                .ok_or_else(missing_time)?,
        );
    }

    let mut options = RepublishOptions::default();
    options.is_dry_run = arguments.dry_run;
    options.keep_old = arguments.keep_old;
    options.undo = Some(Undo {
        kind,
        names: arguments.names,
        since_ns: (arguments.since)
            .map(|time| time.unix_timestamp_nanos().try_into().unwrap_or(i64::MAX)),
        overwrites: arguments.overwrite,
    });
    let repair = Repair {
        backup: &arguments.bucket,
        from: &from,
        connect: &arguments.connect,
        drill_backup: &arguments.drill_backup,
        allow: &arguments.allow,
        output: &arguments.output,
        can_draw,
        ends_with_tally: false,
    };
    repair.run(options).await
}
