//! Starts and stops the daemon. The functions are in the order in which they run.

use crate::api;
use crate::app::cluster::leader::handover;
use crate::app::cluster::trust::certificates;
use crate::app::cluster::{self, server_config};
use crate::app::data::backups;
use crate::app::instances::Guests;
use crate::app::maintenance::evacuate;
use crate::app::model::member;
use crate::app::model::problems::Problems;
use crate::app::networks::Networks;
use crate::app::networks::dns::publish_names;
use crate::app::pools::{self, Pools};
use crate::app::{actions, everywhere, images, instances, volumes, warnings};
use crate::args::{self, Global, Witness};
use crate::commands;
use crate::context::{Context, Parts};
use crate::data_directory;
use crate::db::{Database, Local};
use crate::error::{Error, ErrorContext, Kind, Result};
use crate::events::Events;
use crate::idempotency::runs;
use crate::jobs::Jobs;
use crate::listen::{Listeners, Services, bind_guests, bind_unix};
use crate::logging;
use crate::metrics::requests::Requests;
use crate::operations::Operations;
use crate::peers::{self, Node, Replica};
use crate::tls;
#[cfg(debug_assertions)]
use base::failpoint;
use base::limits;
use host::instance::{GUEST_API, Liblxc, Runtime};
use host::{dns, facts, network};
use replicated_sqlite::Options;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::net::UnixStream;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// Time limit for handing over the vote and the leadership when the daemon stops.
const HANDOVER: Duration = Duration::from_secs(3);

/// Time for which unfinished jobs of an earlier run may delay the start.
const RECOVERY: Duration = Duration::from_secs(10);

/// Number of threads for the tasks of a witness. One for each core would only take memory.
const WITNESS_THREADS: usize = 2;

/// Runs the daemon until it is stopped. `witness` contains the arguments of `lxd witness`.
pub fn run(global: &Global, witness: Option<&Witness>) -> Result<()> {
    let events = Events::default();
    logging::start(global, &events)?;
    #[cfg(debug_assertions)]
    args::fail_at().map_or(Ok(()), |name| failpoint::choose(&name)).map_err(Error::invalid)?;
    for failure in containers::priority::raise() {
        tracing::info!("The daemon has no full priority over containers: {failure}");
    }
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    if witness.is_some() {
        runtime.worker_threads(WITNESS_THREADS);
    }
    runtime.enable_all().build().context("start the runtime")?.block_on(async {
        let dir = args::directory();
        let _reserved = data_directory::reserve(&dir)?;
        let group = global.group.as_deref();
        let ctx = match witness {
            Some(witness) => start_witness(&dir, group, events, witness).await?,
            None => start(&dir, group, events, Arc::new(Liblxc::new(&dir))).await?,
        };
        let reason = wait_for_stop(&ctx).await?;
        stop(&ctx, reason).await;
        Ok(())
    })
}

/// Opens the databases, serves the API, then starts storage, networks and instances in the background.
pub async fn start(
    dir: &Path,
    group: Option<&str>,
    events: Events,
    runtime: Arc<dyn Runtime>,
) -> Result<Context> {
    serve(open(dir, events, runtime).await?, group).await
}

/// Like [`start`], but only for a witness or an unused server, which then joins a cluster.
async fn start_witness(
    dir: &Path,
    group: Option<&str>,
    events: Events,
    arguments: &Witness,
) -> Result<Context> {
    let ctx = open(dir, events, Arc::new(Liblxc::new(dir))).await?;
    let started = async {
        cluster::check_witness(&ctx).await?;
        commands::join_at_first_start(&serve(ctx.clone(), group).await?, arguments).await
    };
    if let Err(error) = started.await {
        stop(&ctx, StopReason::Restart).await;
        return Err(error);
    }
    Ok(ctx)
}

/// Serves the API and starts all background work.
async fn serve(ctx: Context, group: Option<&str>) -> Result<Context> {
    let dir = &ctx.dir;
    if let Ok(own) = member::own(&ctx).await {
        ctx.events.set_location(own.id, &own.name);
    }
    let own = ctx.clone();
    let services = Services {
        router: api::router(ctx.clone()),
        acceptors: ctx.node.acceptors(),
        replica: ctx.node.clone(),
        is_listed: Arc::new(move |client| Box::pin(certificates::is_listed(own.clone(), client))),
    };
    ctx.listeners.start(services);
    ctx.listeners.serve_unix(bind_unix(&dir.join("unix.socket"), group)?);
    let guests = Guests::default();
    let identify = move |stream: &UnixStream| guests.identify(stream);
    let socket = bind_guests(&dir.join(GUEST_API).join("sock"))?;
    ctx.listeners.serve_guests(socket, api::guest_router(ctx.clone()), identify);
    server_config::listen(&ctx).await?;
    tokio::spawn(cluster::run_control_loop(ctx.clone()));
    tokio::spawn(runs::expire_requests(ctx.clone()));
    tokio::spawn(cluster::recover_stopped_replica(ctx.clone()));
    tokio::spawn(cluster::watch_for_removal(ctx.clone()));
    tokio::spawn(cluster::run_certificate_loop(ctx.clone()));
    tokio::spawn(cluster::follow_key_rotations(ctx.clone()));
    tokio::spawn(cluster::publish_new_address(ctx.clone()));
    tokio::spawn(cluster::history::record(ctx.clone()));
    tokio::spawn(cluster::log_changes(ctx.clone()));
    tokio::spawn(cluster::keep_daily_backups(ctx.clone()));
    tokio::spawn(restore(ctx.clone()));
    let _ = sd_notify::notify(&[sd_notify::NotifyState::Ready]);
    tracing::info!(directory = %dir.display(), "The daemon has started");
    Ok(ctx)
}

/// Opens all parts of the daemon, before anything is served.
async fn open(dir: &Path, events: Events, runtime: Arc<dyn Runtime>) -> Result<Context> {
    let (host, database) = (facts::name(), dir.join("database"));
    data_directory::create(dir)?;
    let path = database.join("local.db");
    if !path.exists() {
        peers::reject_orphaned_replicas(&database)?;
    }
    let (tls, local) = tokio::try_join!(open_tls(dir, &host), Local::open(&path))?;
    let options = Options { deadline: limits::WRITE_TIMEOUT, ..Options::default() };
    let replica = open_replica(&database, &local, &options).await?;
    match &replica.cluster {
        Some(cluster) => {
            cluster.save(dir, "cluster")?;
            tls.set_public(cluster.clone());
        }
        None => tls::KeyPair::remove(dir, "cluster"),
    }
    let node = Node::new(replica.clone(), &tls)?;
    let jobs = Jobs::open(actions::ACTIONS, &local).await?;
    Ok(Context::new(Parts {
        dir: dir.to_owned(),
        host,
        db: Database::new(replica.db.clone()),
        local,
        tls,
        node,
        jobs,
        operations: Operations::new(events.clone()),
        events,
        listeners: Listeners::default(),
        networks: network::Networks::default(),
        dns: dns::Server::default(),
        runtime,
        problems: Problems::default(),
        requests: Requests::default(),
        started: Instant::now(),
        options,
        ready: watch::Sender::new(false),
        stop: CancellationToken::new(),
    }))
}

/// Opens the certificates in a blocking task. At the first start they are written to disk, while the local database is
/// created concurrently.
async fn open_tls(dir: &Path, host: &str) -> Result<tls::Store> {
    let (dir, host) = (dir.to_owned(), host.to_owned());
    let opened = tokio::task::spawn_blocking(move || tls::Store::open(&dir, &host)).await;
    opened.context("open the certificates")?
}

/// Opens the replica that the local database refers to, or creates one at the first start.
async fn open_replica(database: &Path, local: &Local, options: &Options) -> Result<Arc<Replica>> {
    let replica = match local.replica().await? {
        Some(directory) => match Replica::open(database, &directory, options).await {
            Err(error) if error.kind == Kind::Lost => {
                create_placeholder(database, local, &directory, &error, options).await?
            }
            opened => opened?,
        },
        None => {
            // Replicas of an interrupted first start were never used.
            peers::remove_other_replicas(database, "").await?;
            let replica = Replica::create(database, options).await?;
            local.use_replica(&replica.directory, &[]).await?;
            replica
        }
    };
    replica.reconcile_certificate().await.map(Arc::new)
}

/// Creates a placeholder for a lost replica, until the other members provide a new one. Fails on a server without other
/// members, because no other server has its data.
async fn create_placeholder(
    database: &Path,
    local: &Local,
    lost: &str,
    error: &Error,
    options: &Options,
) -> Result<Replica> {
    let dir = database.parent().context("find the cluster's certificate")?;
    let cluster = tls::KeyPair::load(dir, "cluster")?;
    // This server's own address is among them.
    let others = local.members().await?.len() > 1;
    let cluster = cluster.filter(|_| others).ok_or_else(|| no_other_copy(database, error))?;
    tracing::error!(
        "This server has lost its replica and has to rejoin its cluster: {}",
        error.chain()
    );
    peers::remove_other_replicas(database, lost).await?;
    let reason = "its database was lost, and it waits for a copy from the other members";
    Replica::placeholder(database, lost, cluster, reason.to_owned(), options).await
}

fn no_other_copy(database: &Path, error: &Error) -> Error {
    Error::internal(format_args!(
        "{}. No other server has this database. Restore {1} from a backup, or discard its data and \
         start with an empty database after running: mv {1} {1}.lost",
        error.chain(),
        database.display()
    ))
}

/// Completes unfinished jobs of an earlier run, then applies the pools and networks in the database to this host. After
/// that, the daemon is ready.
async fn restore(ctx: Context) {
    ctx.db.wait_until_supported().await;
    backups::clean_backups(&ctx);
    recover_jobs(&ctx).await;
    let replica = ctx.node.replica();
    if replica.is_placeholder() {
        cluster::rejoin(&ctx, &replica).await;
    }
    tokio::spawn(cluster::remove_unused_replicas(ctx.clone()));
    everywhere::start_all::<Pools>(&ctx).await;
    everywhere::start_all::<Networks>(&ctx).await;
    if let Err(error) = images::forget_downloads(&ctx).await {
        tracing::warn!("Unfinished downloads are still recorded: {}", error.chain());
    }
    volumes::resume(&ctx).await;
    instances::resume(&ctx).await;
    tokio::spawn(everywhere::reconcile_loop::<Pools>(ctx.clone()));
    tokio::spawn(everywhere::reconcile_loop::<Networks>(ctx.clone()));
    let own = ctx.clone();
    tokio::spawn(async move {
        tokio::select! {
            () = own.networks.check_backends() => {}
            () = own.stop.cancelled() => {}
        }
    });
    tokio::spawn(publish_names(ctx.clone()));
    tokio::spawn(instances::follow_schedules(ctx.clone()));
    tokio::spawn(images::maintain(ctx.clone()));
    tokio::spawn(images::replicate(ctx.clone()));
    tokio::spawn(warnings::record(ctx.clone()));
    ctx.ready.send_replace(true);
    evacuate::resume_evacuation(&ctx).await;
}

/// Completes or rolls back the jobs of an earlier run. If that takes long, for example because other members do not
/// respond, it continues in the background.
async fn recover_jobs(ctx: &Context) {
    let own = ctx.clone();
    let recovery = tokio::spawn(async move { own.jobs.recover(&own).await });
    if tokio::time::timeout(RECOVERY, recovery).await.is_err() {
        tracing::warn!("Jobs of an earlier run are still in progress");
    }
}

/// The reason why the daemon stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopReason {
    /// A signal. Networks, mounts and instances are kept for the next start.
    Restart,
    /// `lxd shutdown`. Instances, networks and mounts are stopped.
    Shutdown,
}

async fn wait_for_stop(ctx: &Context) -> Result<StopReason> {
    let mut terminate = signal(SignalKind::terminate()).context("listen for signals")?;
    let mut interrupt = signal(SignalKind::interrupt()).context("listen for signals")?;
    Ok(tokio::select! {
        _ = terminate.recv() => StopReason::Restart,
        _ = interrupt.recv() => StopReason::Restart,
        () = ctx.stop.cancelled() => StopReason::Shutdown,
    })
}

/// Hands the vote and the leadership to other members, waits for running requests, and closes the databases.
pub async fn stop(ctx: &Context, reason: StopReason) {
    ctx.stop.cancel();
    if tokio::time::timeout(HANDOVER, handover::hand_over(ctx)).await.is_err() {
        tracing::info!("The vote or the leadership could not be handed over in time");
    }
    ctx.listeners.shutdown().await;
    ctx.dns.stop().await;
    if reason == StopReason::Shutdown {
        instances::stop_all(ctx).await;
        ctx.networks.stop().await;
        pools::stop_all(ctx).await;
    }
    // From now on, systemd kills the daemon after TimeoutStopSec.
    let _ = sd_notify::notify(&[sd_notify::NotifyState::Stopping]);
    cluster::history::write(ctx, Vec::new()).await;
    ctx.db.replica().close().await;
    ctx.local.close().await;
    tracing::info!("The daemon has stopped");
}
