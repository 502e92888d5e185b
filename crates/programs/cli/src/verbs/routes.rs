//! Implements `conclave routes …`.

use anyhow::{Context, Result, ensure};
use conclave_client::Client;
use conclave_proto::v1::route_rule::Target;
use conclave_proto::v1::{self, RouteFiles, RouteRule};
use conclave_types::limits::MAX_PAGE_SIZE;
use serde_json::{Value, json};

use super::access_output::{self, time};
use super::rooms;
use crate::flags::routes::{RouteArgs, RouteSettings, RoutesCommand};
use crate::flags::{ClientFlags, Output};

const COLUMNS: [&str; 6] = ["domain", "room", "rules", "annotations", "create_time", "paused"];

pub async fn run(flags: &ClientFlags, command: RoutesCommand) -> Result<()> {
    let (client, output) = (flags.connect().await?, flags.output);
    let route = match command {
        RoutesCommand::List { room } => {
            return list(&client, output, room.as_ref().map_or_else(|| "rooms/-".to_owned(), rooms::name)).await;
        }
        RoutesCommand::Delete(route) => {
            client.call(v1::DeleteRouteRequest { name: name(&route), ..Default::default() }).await?;
            return access_output::one(output, &["domain", "deleted"], vec![json!(route.domain), json!(true)]);
        }
        RoutesCommand::Pause(ref target) | RoutesCommand::Resume(ref target) => {
            let paused = Some(matches!(command, RoutesCommand::Pause(_)));
            client.call(v1::UpdateRouteRequest { name: name(target), paused, ..Default::default() }).await?.route
        }
        RoutesCommand::Get(route) => client.call(v1::GetRouteRequest { name: name(&route) }).await?.route,
        RoutesCommand::Create { route: RouteArgs { room, domain }, settings } => {
            let annotations = settings.annotations.iter().cloned().collect();
            let rules = rule(*settings).into_iter().collect();
            client
                .call(v1::CreateRouteRequest {
                    parent: rooms::name(&room),
                    domain,
                    rules,
                    annotations,
                    ..Default::default()
                })
                .await?
                .route
        }
        RoutesCommand::Update { route, settings, remove_path, move_to: new_room } => {
            let annotations = settings.annotations.iter().cloned().collect();
            let name = name(&route);
            let old = client.call(v1::GetRouteRequest { name: name.clone() }).await?.route.unwrap_or_default();
            let rules = changed_rules(old.rules, rule(*settings), remove_path)?;
            client
                .call(v1::UpdateRouteRequest {
                    name,
                    new_room,
                    rules,
                    annotations,
                    update_mask: None,
                    ..Default::default()
                })
                .await?
                .route
        }
    };
    access_output::one(output, &COLUMNS, record(output, route.context("the answer has no route")?))
}

async fn list(client: &Client, output: Output, parent: String) -> Result<()> {
    let request = v1::ListRoutesRequest { parent, page_size: MAX_PAGE_SIZE, page_token: String::new() };
    let records =
        client.list_all(request, |page| page.routes.into_iter().map(|route| record(output, route)).collect()).await?;
    access_output::list(output, &COLUMNS, records)
}

fn rule(settings: RouteSettings) -> Option<RouteRule> {
    let RouteSettings {
        port,
        queue,
        files,
        path,
        exact,
        strip_prefix,
        public,
        index,
        not_found,
        cors,
        cors_origin,
        ..
    } = settings;
    let allowed_headers = vec!["*".into(), "authorization".into()];
    let cors_rules = Vec::from_iter((!cors_origin.is_empty()).then(|| v1::RouteCorsRule {
        origins: cors_origin,
        allowed_headers,
        ..Default::default()
    }));
    let [path, index, not_found] = [path, index, not_found].map(Option::unwrap_or_default);
    let files = files.map(|folder| Target::Files(RouteFiles { folder, index, not_found, cors, cors_rules }));
    let target = port.map(|port| Target::Port(port.into())).or(queue.map(Target::Queue)).or(files)?;
    Some(RouteRule { path, exact, strip_prefix, public, target: Some(target) })
}

/// Returns an empty list if the rules stay as they are.
fn changed_rules(mut rules: Vec<RouteRule>, new: Option<RouteRule>, removed: Option<String>) -> Result<Vec<RouteRule>> {
    if new.is_none() && removed.is_none() {
        return Ok(Vec::new());
    }
    let has_path = |rule: &RouteRule, path: &str| rule.path.trim_matches('/') == path.trim_matches('/');
    if let Some(path) = removed {
        ensure!(rules.iter().any(|rule| has_path(rule, &path)), "the route has no rule for {path}");
        rules.retain(|rule| !has_path(rule, &path));
    }
    if let Some(new) = new {
        rules.retain(|rule| !has_path(rule, &new.path) || rule.exact != new.exact);
        rules.push(new);
    }
    ensure!(!rules.is_empty(), "a route needs a rule: delete the route instead");
    Ok(rules)
}

fn name(route: &RouteArgs) -> String {
    format!("{}/routes/{}", rooms::name(&route.room), route.domain)
}

fn record(
    output: Output,
    v1::Route { domain, room, rules, annotations, create_time, paused, .. }: v1::Route,
) -> Vec<Value> {
    let rules = match output {
        Output::Table => rules.iter().map(rule_as_text).collect::<Vec<_>>().join(", ").into(),
        _ => rules.into_iter().map(rule_as_json).collect(),
    };
    vec![json!(domain), json!(room), rules, json!(annotations), time(create_time), json!(paused)]
}

fn rule_as_text(rule: &RouteRule) -> String {
    let target = match &rule.target {
        Some(Target::Port(port)) => format!("port {port}"),
        Some(Target::Queue(queue)) => format!("queue {queue}"),
        Some(Target::Files(files)) => format!("files {}/", files.folder),
        None => "unknown".to_owned(),
    };
    let exact = if rule.exact { "exactly " } else { "" };
    format!("{exact}{} to {target}{}", rule.path, if rule.public { " (public)" } else { "" })
}

fn rule_as_json(RouteRule { path, exact, strip_prefix, public, target }: RouteRule) -> Value {
    let mut rule = json!({"path": path, "exact": exact, "strip_prefix": strip_prefix, "public": public});
    match target {
        Some(Target::Port(port)) => rule["port"] = json!(port),
        Some(Target::Queue(queue)) => rule["queue"] = json!(queue),
        Some(Target::Files(RouteFiles { folder, index, not_found, cors, cors_rules })) => {
            rule["files"] = json!({"folder": folder, "index": index, "not_found": not_found, "cors": cors});
            rule["files"]["cors_origins"] = cors_rules.into_iter().flat_map(|rule| rule.origins).collect();
        }
        None => {}
    }
    rule
}
