//! `lxc cluster link …`

use anyhow::Context as _;
use clap::{Args, Subcommand};
use shared_api::config::Map;
use shared_api::config::device::get;
use shared_api::config::sites::ADDRESSES;
use shared_api::sites::{
    ClusterLink, ClusterLinkState, ClusterLinksPost, LinkToken, NamePost, SettingsPut,
};
use shared_api::{extensions, paths};

use crate::commands::configured::{self, Configured, NoTarget};
use crate::commands::used_by;
use crate::context::Context;
use crate::list::{List, Row};
use crate::pairs;
use crate::table::{self, Column, OutputArguments, Rows};

/// Manage the links to other sites
///
/// A link connects this cluster or server with another one, so that replicators can send projects in either direction.
#[derive(Args)]
pub(crate) struct Group {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    #[command(flatten)]
    Configuration(configured::Verb<ClusterLink>),
    /// Create a cluster link
    ///
    /// Without --token, this prints a token for the same command at the other site. That site connects to this one, and
    /// need not be reachable itself.
    Create(Create),
    /// Delete a cluster link, which ends the access of the other site
    #[command(visible_alias = "rm")]
    Delete(Named),
    /// Contact the other site, and list its members
    Info {
        #[command(flatten)]
        named: Named,
        #[command(flatten)]
        output: OutputArguments,
    },
    /// List cluster links
    #[command(visible_alias = "ls")]
    List(List<ClusterLink>),
    /// Rename a cluster link
    #[command(visible_alias = "mv")]
    Rename {
        #[command(flatten)]
        named: Named,
        /// New name of the cluster link
        #[arg(value_name = "new-name")]
        new_name: String,
    },
    Show(configured::show::Arguments<ClusterLink>),
}

#[derive(Args)]
struct Named {
    #[arg(value_name = ClusterLink::ARGUMENT, help = ClusterLink::HELP)]
    link: String,
}

#[derive(Args)]
struct Create {
    /// Name of the other site
    #[arg(value_name = "[remote:]name")]
    link: String,
    /// Configuration of the new link
    #[arg(value_name = "key=value")]
    keys: Vec<String>,
    /// Token of the other site, or - to read it from standard input
    #[arg(short, long, value_name = "token")]
    token: Option<String>,
    /// Address at which the other site is reached, instead of those in the token
    #[arg(long, value_name = "address", requires = "token")]
    remote_address: Option<String>,
    /// Description of the link
    #[arg(short, long, value_name = "text", default_value = "", hide_default_value = true)]
    description: String,
    /// Has no effect, because a link has no access to the API
    #[arg(short = 'g', long, value_name = "text")]
    auth_group: Vec<String>,
}

pub(crate) async fn run(ctx: &Context, group: Group) -> anyhow::Result<()> {
    match group.verb {
        Verb::Configuration(verb) => configured::run(ctx, verb).await,
        Verb::Create(arguments) => create(ctx, arguments).await,
        Verb::Delete(Named { link }) => {
            let (client, name) = ctx.object(&link, ClusterLink::KIND)?;
            client.delete(&paths::cluster_link(&name)).await?;
            Ok(ctx.ui.note(format_args!("Cluster link {name} deleted"))?)
        }
        Verb::Info { named, output } => info(ctx, &named.link, output).await,
        Verb::List(list) => {
            let client = ctx.server(list.remote.as_deref())?;
            let path = paths::with_query(paths::CLUSTER_LINKS, &[("recursion", "1")]);
            let links: Vec<ClusterLink> = client.get(&path).await?;
            Ok(ctx.ui.data(list.layout.render(&links)?)?)
        }
        Verb::Rename { named, new_name } => {
            let (client, old) = ctx.object(&named.link, ClusterLink::KIND)?;
            let request = NamePost { name: new_name };
            client.create(&paths::cluster_link(&old), &request).await?;
            Ok(ctx.ui.note(format_args!("Cluster link {old} renamed to {}", request.name))?)
        }
        Verb::Show(arguments) => configured::show::run(ctx, arguments).await,
    }
}

async fn create(ctx: &Context, arguments: Create) -> anyhow::Result<()> {
    let Create { link, keys, token, remote_address, description, auth_group } = arguments;
    let (client, name) = ctx.object(&link, ClusterLink::KIND)?;
    let mut config = pairs::parse(&keys, |pair| format!("Bad key/value pair: {pair}"))?;
    config.extend(remote_address.map(|address| (ADDRESSES.to_owned(), address)));
    client.require(extensions::REPLICATORS, "cluster links").await?;

    let mut request = ClusterLinksPost {
        name,
        description,
        config,
        auth_groups: auth_group,
        ..Default::default()
    };
    let Some(token) = token else {
        let token: Option<LinkToken> = client.post(paths::CLUSTER_LINKS, &request).await?;
        let token = token.context("The server has returned no token")?;
        ctx.ui.note(format_args!("Cluster link {} is pending; its token:", request.name))?;
        return Ok(ctx.ui.data(format!("{}\n", token.encode()))?);
    };

    let token = if token == "-" { std::io::read_to_string(std::io::stdin())? } else { token };
    // The output of the first command can be passed on as it is.
    let token = token.trim().lines().last().context("The token is empty")?;
    token.clone_into(&mut request.trust_token);
    client.create(paths::CLUSTER_LINKS, &request).await?;
    Ok(ctx.ui.note(format_args!("Cluster link {} created", request.name))?)
}

async fn info(ctx: &Context, link: &str, output: OutputArguments) -> anyhow::Result<()> {
    let (client, name) = ctx.object(link, ClusterLink::KIND)?;
    let state: ClusterLinkState = client.get(&paths::cluster_link_state(name)).await?;

    let members = state.cluster_link_members.iter().cloned();
    let rows = members.map(|member| vec![member.server_name, member.address, member.status]);
    let rows = Rows { columns: vec!["NAME", "ADDRESS", "STATUS"], rows: rows.collect() };
    Ok(ctx.ui.data(table::render_object(output.format, &state, rows)?)?)
}

impl Row for ClusterLink {
    const COLUMNS: &'static [Column<Self>] = &[
        ('n', "NAME", |link| link.name.clone()),
        ('a', "ADDRESSES", |link| {
            get(&link.config, ADDRESSES).unwrap_or_default().replace(',', "\n")
        }),
        ('d', "DESCRIPTION", |link| link.description.clone()),
        ('s', "STATE", |link| if link.pending { "PENDING" } else { "CREATED" }.to_owned()),
        ('u', "USED BY", |link| used_by(Some(&link.used_by))),
    ];
}

impl Configured for ClusterLink {
    const KIND: &'static str = "cluster link";
    const ARGUMENT: &'static str = "[remote:]link";
    const HELP: &'static str = "Name of the cluster link";
    const COMMENT: &'static str = "### This is a YAML representation of the cluster link.
### Lines that start with '#' are ignored. Only the description and the configuration can be changed.

";
    type Target = NoTarget;
    type Put = SettingsPut;

    fn path(name: &str, _: &NoTarget) -> String {
        paths::cluster_link(name)
    }

    fn config(&mut self) -> &mut Map {
        &mut self.config
    }
}
