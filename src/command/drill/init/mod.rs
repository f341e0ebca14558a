//! `drill init`: writes the first drills for the streams of a live system, or of files.

mod access;
pub(super) mod files;

use std::path::Path;
use std::sync::Arc;

use lifeboat_client::internal::Connection;
use lifeboat_config::internal::{SaveOptions, read_all, save};
use lifeboat_harness::{DEFAULT_VERSION, KNOWN_VERSIONS, ServerConfig, choose_version};
use lifeboat_kubernetes::{Chart, check_chart, find_overrides};
use lifeboat_model::internal::NameFilter;
use lifeboat_model::internal::finding::{Allowances, Findings};
use semver::Version;

use super::scenarios::find_binary;
use crate::cli::{DrillInit, ServerArgs};
use crate::command::conclusion::Conclusion;
use crate::command::interrupt::run_on_own_thread;
use crate::command::output::report_notes;
use crate::command::paths::{cannot, relative, save_pipes};
use crate::command::{Failure, Outcome, connect};
use crate::exit::Exit;
use crate::ui;
use access::{LiveAccount, discover_access};
use files::{NewDirectory, STREAMS, create, write};
use lifeboat_drill::internal::model::quote_path;
use lifeboat_drill::internal::scenario::Source;
use lifeboat_lab::internal::scenario::{
    NEXT_OVERRIDES, OVERRIDES, StarterFile, StarterRelease, StoreLimits, System, release_files,
    starter_files,
};

pub(crate) async fn run(options: DrillInit) -> Outcome {
    let streams = quote_path(&options.directory.join(STREAMS));
    let advice = format!(
        "name a new directory, or refresh the definitions: remove {streams}, and run `lifeboat config save {streams}`"
    );
    let path = options.directory.clone();
    let directory = NewDirectory::create(&path, &advice)?;
    let exit = run_on_own_thread(move || write_drills(options)).await?;
    directory.keep();
    Ok(exit)
}

async fn write_drills(mut options: DrillInit) -> Outcome {
    let path = &options.directory;
    save_pipes(&mut options.definitions, path)?;
    let requested = options.server_version.as_deref().map(choose_version);
    let mut version = requested.transpose()?;
    let definitions = options.definitions.iter().map(|file| relative(file, path));
    let mut definitions = definitions.collect::<Result<Vec<_>, _>>()?;
    if !options.definitions.is_empty() {
        // An error of the drills would name the paths as seen from their directory.
        read_all(&options.definitions).map_err(|error| Failure::new(Exit::Usage, error))?;
    }
    let mut findings = Findings::default();
    let mut live = None;
    let names_system = options.connect.context.is_some() || !options.connect.server.is_empty();
    if definitions.is_empty() && (names_system || options.helm_chart.is_none()) {
        let connection = connect::open(&options.connect).await?;
        findings = save_definitions(&connection, path, NameFilter::from(&options.names)).await?;
        version = version.or(connection.server_version());
        live = Some(LiveAccount {
            settings: connect::settings(&options.connect)?,
            name: connection.origin(&[]).await.account,
        });
        definitions.push(STREAMS.to_owned());
    }
    let (files, command) = match &options.helm_chart {
        Some(chart) => for_release(&options, chart, definitions).await?,
        None => {
            for_servers(
                &options,
                version.unwrap_or(DEFAULT_VERSION),
                definitions,
                live.as_ref(),
            )
            .await?
        }
    };
    let mut lines = Vec::new();
    for file in files {
        let target = path.join(&file.name);
        let about = match target.extension().is_some_and(|one| one == "toml") {
            true => Source::parse(&target, file.text.clone())?.scenario.about,
            false => String::new(),
        };
        write(&target, &file).map_err(|error| cannot("write", &target, &error))?;
        lines.push(
            format!("{}  {about}", target.display())
                .trim_end()
                .to_owned(),
        );
    }
    ui::print(&lines.join("\n"))?;
    ui::status(&format!(
        "\nRun them, then replace the scripts with your own:\n  lifeboat {command}\nBefore an upgrade of nats-server, run `lifeboat qualify`."
    ));
    Ok(Conclusion::new(&findings, &Allowances::default()).report())
}

/// Saves the definitions of a live system below a directory. Returns what was not saved.
pub(super) async fn save_definitions(
    connection: &Connection,
    path: &Path,
    names: NameFilter,
) -> Result<Findings, Failure> {
    let what = SaveOptions {
        names,
        data: false,
        positions: false,
    };
    let saved = save(connection, &path.join(STREAMS), &what, Arc::new(())).await?;
    if saved.streams.is_empty() {
        let text = "the account has no stream; choose another context, or pass --definitions";
        return Err(Failure::new(Exit::Usage, text));
    }
    Ok(saved.findings)
}

/// Returns the files for drills on this machine, and the command that runs them.
async fn for_servers(
    options: &DrillInit,
    version: Version,
    definitions: Vec<String>,
    live: Option<&LiveAccount>,
) -> Result<(Vec<StarterFile>, String), Failure> {
    let (path, server_config) = (&options.directory, options.server_config.as_deref());
    let command = format!(
        "drill run {}/*.toml --server-version {version}",
        quote_path(path)
    );
    let store_limits = match server_config {
        Some(file) => {
            check_server_config(
                file,
                &ServerArgs {
                    server_binary: None,
                    server_version: Some(version.to_string()),
                    offline: false,
                },
            )
            .await?
        }
        None => StoreLimits::default(),
    };
    let system = System {
        builds: std::collections::BTreeMap::new(),
        access: discover_access(options, live).await?,
        definitions,
        server_config: server_config.map(|file| relative(file, path)).transpose()?,
        store_limits,
        upgrade: upgrade(&version),
        version,
    };
    Ok((starter_files(&system, path, &command)?, command))
}

/// Like [`for_servers`], for Kubernetes. The chart is checked now, because the drills need its number of pods.
async fn for_release(
    options: &DrillInit,
    name: &str,
    definitions: Vec<String>,
) -> Result<(Vec<StarterFile>, String), Failure> {
    let (path, mut release, mut chart) = (
        &options.directory,
        StarterRelease::default(),
        Chart::default(),
    );
    release.chart = match Path::new(name).exists() {
        true => relative(Path::new(name), path)?,
        false => name.to_owned(),
    };
    release.values = options
        .values
        .iter()
        .map(|file| relative(file, path))
        .collect::<Result<_, _>>()?;
    (release.version, release.definitions) = (options.chart_version.clone(), definitions);
    (chart.directory, chart.chart) = (path.clone(), release.chart.clone());
    (chart.version, chart.values) = (release.version.clone(), release.values.clone());
    let untested = add_overrides(&mut chart).await?;
    release.values.clone_from(&chart.values);
    let summary = check_chart(&chart).await?;
    if summary.pods == 0 {
        let reason = "the StatefulSet of the chart has 0 replicas; set their number in the values";
        return Err(lifeboat_kubernetes::Error::Input(reason.into()).into());
    } else if !summary.has_volumes {
        report_notes(&[String::from(
            "the release has no volumes, so the loss of all pods loses every stream",
        )]);
    }
    if !untested.is_empty() {
        ui::status(&format!(
            "{} overrides some of your values. The drills do not test:\n  {}\n",
            path.join(OVERRIDES).display(),
            untested.join("\n  ")
        ));
    }
    (release.pods, release.unused_accounts) = (summary.pods, summary.unused_accounts);
    let command = format!(
        "drill run {}/*.toml --runtime kubernetes --kube-context NAME",
        quote_path(path)
    );
    Ok((release_files(&release, path)?, command))
}

/// Writes the overrides that a chart needs, and adds them to its values. Returns what the drills then do not test.
async fn add_overrides(chart: &mut Chart) -> Result<Vec<String>, Failure> {
    let Some(overrides) = find_overrides(chart).await? else {
        return Ok(Vec::new());
    };
    for name in [OVERRIDES, NEXT_OVERRIDES] {
        let path = chart.directory.join(name);
        // The file can repeat secrets of the user's values.
        create(&path, &overrides.text, 0o600).map_err(|error| cannot("write", &path, &error))?;
    }
    chart.values.push(OVERRIDES.to_owned());
    Ok(overrides.untested)
}

/// Lets the server check the settings, as `drill check` does. Returns its store limits.
pub(super) async fn check_server_config(
    file: &Path,
    wanted: &ServerArgs,
) -> Result<StoreLimits, Failure> {
    if file
        .extension()
        .is_some_and(|extension| extension == "yaml" || extension == "yml")
    {
        let text = format!(
            "--server-config takes a nats-server configuration, not YAML; with Docker Compose, pass the mounted nats.conf; for Helm values, use --helm-chart CHART --values {}",
            quote_path(file)
        );
        return Err(Failure::new(Exit::Usage, text));
    }
    let invalid = |error| Failure::new(Exit::Usage, error);
    let config = ServerConfig::read(file).map_err(invalid)?;
    match find_binary(wanted).await {
        Ok(server) => config.check(&server).await?,
        Err(error) => report_notes(&[format!(
            "the settings of {} are not checked: {error}",
            file.display()
        )]),
    }
    StoreLimits::of(config).map_err(invalid)
}

/// Returns the versions before and after an upgrade: to the newest known release, or else to the current one.
fn upgrade(current: &Version) -> (Version, Version) {
    let released = KNOWN_VERSIONS.iter().filter(|one| one.pre.is_empty());
    let newest = released.clone().fold(current, Ord::max);
    let from = match newest == current {
        true => released.filter(|one| *one < current).max(),
        false => None,
    };
    (from.unwrap_or(current).clone(), newest.clone())
}
