//! Finds the servers and the streams of a qualification, and writes its drills.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use lifeboat_client::internal::Connection;
use lifeboat_config::internal::read_all;
use lifeboat_harness::ServerBinary;
use lifeboat_model::internal::finding::{Findings, Kind};
use lifeboat_model::internal::{NameFilter, count};

use super::super::init::files::STREAMS;
use super::super::init::{check_server_config, save_definitions};
use super::sides::{Side, Sides};
use super::usage::find_usage;
use crate::cli::Qualify;
use crate::command::paths::relative;
use crate::command::report_files::write_atomically;
use crate::command::{Failure, connect};
use crate::environment::check_configs;
use crate::exit::Exit;
use lifeboat_drill::internal::model::quote_path;
use lifeboat_drill::internal::scenario::Source;
use lifeboat_lab::internal::qualify::{Account, Check, Unfinished, Usage};
use lifeboat_lab::internal::scenario::{Stage, StarterAccess, StoreLimits, System, stage_file};

pub(super) struct Plan {
    pub(super) sides: Sides,
    pub(super) account: Account,
    pub(super) usage: Usage,
    pub(super) stages: Vec<PlannedStage>,
    /// The definitions that could not be read.
    pub(super) unfinished: Vec<Unfinished>,
    /// What is left out on purpose.
    pub(super) notes: Vec<String>,
}

pub(super) struct PlannedStage {
    pub(super) stage: Stage,
    pub(super) upgraded: PlannedDrill,
    /// On the old version alone.
    pub(super) control: PlannedDrill,
    /// On the new version alone.
    pub(super) afterwards: PlannedDrill,
}

pub(super) struct PlannedDrill {
    pub(super) source: Source,
    pub(super) server: ServerBinary,
}

impl PlannedDrill {
    pub(super) fn command(&self) -> String {
        format!("lifeboat drill run {}", quote_path(&self.source.path))
    }
}

impl Plan {
    pub(super) async fn write(options: &Qualify) -> Result<Self, Failure> {
        let Input {
            paths,
            from,
            connection,
            mut findings,
            mut notes,
        } = Input::read(options).await?;
        let saved = read_all(&paths).map_err(|error| Failure::new(Exit::Usage, error))?;
        let account = Account::of(&saved);
        findings.extend(saved.findings);
        let usage = find_usage(&account, connection.as_ref(), options, &mut notes).await?;
        let writer = Writer::new(options, &from).await?;

        let distinct = choose_examples(&account, &mut notes);
        let mut stages = Vec::new();
        let mut cleared = BTreeMap::<String, Vec<&str>>::new();
        for stage in Stage::ALL {
            let tried = distinct.surviving(stage);
            for stream in &distinct.names() - &tried.names() {
                cleared.entry(stream).or_default().push(stage.name());
            }
            match writer.write_stage(stage, &tried).await? {
                Some(planned) => stages.push(planned),
                None => notes.push(format!(
                    "the drill {}, which none of the streams fits",
                    stage.name()
                )),
            }
        }

        notes.extend(cleared.iter().map(|(stream, drills)| {
            let drills = drills.join(", ");
            format!("{stream} in {drills}, whose restarts clear memory storage")
        }));
        let setups = stages
            .iter()
            .map(|planned| &planned.upgraded.source.scenario.setup);
        notes.extend(BTreeSet::from_iter(
            setups.flat_map(|setup| setup.out_of_scope()),
        ));

        let missing = findings.texts(Kind::Incomplete).into_iter();
        Ok(Self {
            unfinished: missing
                .map(|reason| Check::Definitions.unfinished(reason))
                .collect(),
            sides: writer.sides,
            account,
            usage,
            stages,
            notes,
        })
    }
}

/// Returns the streams and consumers for the drills, and notes how many others are like them.
fn choose_examples(account: &Account, notes: &mut Vec<String>) -> Account {
    let distinct = account.clone().distinct();
    let examples = distinct.clone().with_few_consumers();
    let others = [
        (account.names().len() - distinct.names().len(), "stream"),
        (
            distinct.count_consumers() - examples.count_consumers(),
            "consumer",
        ),
    ];
    for (number, noun) in others.into_iter().filter(|(number, _)| *number > 0) {
        notes.push(format!(
            "{} with the same settings as a tried one",
            count(number as u64, noun)
        ));
    }
    examples
}

/// The definitions and the old server, from the options or from a live system.
struct Input {
    paths: Vec<PathBuf>,
    from: String,
    connection: Option<Connection>,
    /// What saving the definitions of a live system has found.
    findings: Findings,
    notes: Vec<String>,
}

impl Input {
    async fn read(options: &Qualify) -> Result<Self, Failure> {
        let (mut paths, mut from, mut notes) = (
            options.definitions.clone(),
            options.from.clone(),
            Vec::new(),
        );
        let names_system = options.connect.context.is_some() || !options.connect.server.is_empty();
        let mut live = None;
        let mut findings = Findings::default();
        if names_system && (paths.is_empty() || from.is_none()) {
            let connection = live.insert(connect::open(&options.connect).await?);
            from = from.or(connection
                .server_version()
                .map(|version| version.to_string()));
            if paths.is_empty() {
                findings =
                    save_definitions(connection, &options.out, NameFilter::default()).await?;
                paths.push(options.out.join(STREAMS));
            }
        } else if paths.is_empty() {
            let standard = options.out.join("standard.json");
            write_atomically(&standard, Account::STANDARD)?;
            paths.push(standard);
            notes.push(String::from(
                "your own streams; pass --context or --definitions",
            ));
        }
        let from = from.ok_or_else(|| {
            Failure::new(
                Exit::Usage,
                "the version that you run is unknown; pass --from, or --context",
            )
        })?;
        Ok(Self {
            paths,
            from,
            connection: live,
            findings,
            notes,
        })
    }
}

struct Writer<'a> {
    options: &'a Qualify,
    sides: Sides,
    store_limits: StoreLimits,
}

impl<'a> Writer<'a> {
    async fn new(options: &'a Qualify, from: &str) -> Result<Self, Failure> {
        let sides = Sides::find(from, options).await?;
        let store_limits = match &options.server_config {
            Some(file) => check_server_config(file, &sides.old.request).await?,
            None => StoreLimits::default(),
        };
        Ok(Self {
            options,
            sides,
            store_limits,
        })
    }

    async fn write_stage(
        &self,
        stage: Stage,
        account: &Account,
    ) -> Result<Option<PlannedStage>, Failure> {
        if account.names().is_empty() {
            return Ok(None);
        }
        write_atomically(
            &self.options.out.join(definitions_of(stage)),
            &account.definitions(),
        )?;
        let Sides { old, new } = &self.sides;
        let (Some(upgraded), Some(control), Some(afterwards)) = (
            self.write_drill(stage, old, new, "")?,
            self.write_drill(stage, old, old, "control-")?,
            self.write_drill(stage, new, new, "afterwards-")?,
        ) else {
            return Ok(None);
        };
        check_configs(
            &upgraded.source.scenario.setup,
            &self.sides.new.binary,
            self.options.offline,
        )
        .await?;
        Ok(Some(PlannedStage {
            stage,
            upgraded,
            control,
            afterwards,
        }))
    }

    fn write_drill(
        &self,
        stage: Stage,
        start: &Side,
        target: &Side,
        prefix: &str,
    ) -> Result<Option<PlannedDrill>, Failure> {
        let Qualify {
            out,
            server_config,
            server_account,
            ..
        } = self.options;
        let system = System {
            access: StarterAccess {
                account: server_account.clone(),
                ..StarterAccess::default()
            },
            definitions: vec![definitions_of(stage)],
            server_config: server_config
                .as_deref()
                .map(|file| relative(file, out))
                .transpose()?,
            store_limits: self.store_limits,
            builds: self.sides.builds(out)?,
            version: target.version.clone(),
            upgrade: (start.version.clone(), target.version.clone()),
        };
        let Some(file) = stage_file(stage, &system, out)? else {
            return Ok(None);
        };
        let path = out.join(format!("{prefix}{}", file.name));
        write_atomically(&path, &file.text)?;
        Ok(Some(PlannedDrill {
            source: Source::parse(&path, file.text)?,
            server: target.binary.clone(),
        }))
    }
}

fn definitions_of(stage: Stage) -> String {
    format!("{}.json", stage.name())
}
