//! Implements `conclave context …` and `conclave console`.

use anyhow::{Context as _, Result, ensure};
use conclave_types::text::trim_invisible;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};

use super::{access_output, credential, print};
use crate::contexts::settings::{self, Kind};
use crate::contexts::{Context, Contexts, Store};
use crate::flags::{ConsoleArgs, ContextChange, ContextCommand, CredentialArgs, Output};

const COLUMNS: [&str; 5] = ["name", "current", "address", "credentials", "ended"];
/// Characters of a token that must be escaped in a link.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

pub fn run(store: &Store, command: ContextCommand) -> Result<()> {
    match command {
        ContextCommand::Create(change) => create(store, change),
        ContextCommand::Use { name } => store.update(|file| {
            store.usable(file, &name)?;
            file.current = Some(name);
            Ok(())
        }),
        ContextCommand::List { output } => access_output::list(output, &COLUMNS, records(store, &store.read()?)),
        ContextCommand::Get { name, show_credentials, output } => {
            let file = store.read()?;
            let name = name_or_default(&file, name)?;
            let mut fields = fields(&name, &store.usable(&file, &name)?);
            if !show_credentials {
                hide_credentials(&mut fields);
            }
            access_output::fields(output, &fields)
        }
        ContextCommand::Env { name } => {
            let file = store.read()?;
            let name = name_or_default(&file, name)?;
            let context = store.usable(&file, &name)?;
            ensure!(!store.has_ended(&name, &context), "the `conclave dev` of {name} has ended: start it again");
            ensure!(
                context.get("token").is_some(),
                "the context {name} has no token: add one with `conclave context update {name} --token-file FILE`"
            );
            print::line(&export_line(&context))
        }
        ContextCommand::Update { change, unset } => update(store, change, &unset),
        ContextCommand::Delete { name } => store.update(|file| {
            file.named(&name)?;
            file.contexts.remove(&name);
            file.current.take_if(|current| *current == name);
            Ok(())
        }),
    }
}

fn create(store: &Store, change: ContextChange) -> Result<()> {
    let (name, context) = read_change(change)?;
    context.check().with_context(|| format!("cannot create the context {name}"))?;
    let current = store.update(|file| {
        ensure!(!file.contexts.contains_key(&name), "the context {name} exists: use `conclave context update`");
        file.contexts.insert(name.clone(), context);
        Ok(file.current.get_or_insert_with(|| name.clone()).clone())
    })?;
    match current == name {
        true => eprintln!("{name} is now the current context"),
        false => eprintln!("{current} stays the current context; change that with `conclave context use {name}`"),
    }
    Ok(())
}

fn update(store: &Store, change: ContextChange, unset: &[String]) -> Result<()> {
    let (name, given) = read_change(change)?;
    ensure!(!given.0.is_empty() || !unset.is_empty(), "nothing to change: give a setting, or --unset");
    store.update(|file| {
        let mut context = file.named(&name)?.clone();
        ensure!(!context.is_of_dev(), "`conclave dev` writes the context {name} anew at each start: create another");
        context.0.retain(|key, _| !unset.contains(&key.replace('_', "-")));
        // Either form of the cluster token replaces the other.
        if given.0.keys().any(|key| key.starts_with("cluster_token")) {
            context.0.retain(|key, _| !key.starts_with("cluster_token"));
        }
        context.0.extend(given.0);
        context.check().with_context(|| format!("cannot change the context {name}"))?;
        file.contexts.insert(name, context);
        Ok(())
    })
}

/// Returns the name and the given settings. Makes paths absolute, because later commands run in other folders.
fn read_change(change: ContextChange) -> Result<(String, Context)> {
    let mut context = change.settings.0;
    let credential = context.get("token").map(|token| token.to_owned().into());
    if let Some(token) = credential::read(&CredentialArgs { credential, file: change.token_file })? {
        context.set("token", token);
    }
    for (key, value) in &mut context.0 {
        if settings::find(key).is_some_and(|setting| setting.kind == Kind::File) {
            std::fs::metadata(&*value).with_context(|| format!("--{} {value}", key.replace('_', "-")))?;
            *value = std::path::absolute(&*value)?.to_str().context("the current folder's name is not UTF-8")?.into();
        }
    }
    Ok((change.name, context))
}

fn name_or_default(file: &Contexts, name: Option<String>) -> Result<String> {
    let variable = std::env::var("CONCLAVE_CONTEXT").ok().filter(|name| !name.is_empty());
    name.or(variable)
        .or_else(|| file.current.clone())
        .context("no context is the current one: name one, or see `conclave context list`")
}

fn records(store: &Store, file: &Contexts) -> Vec<Vec<Value>> {
    let record = |(name, context): (&String, &Context)| {
        let credentials = ["token", "cluster_token", "cluster_token_file"];
        let credentials: Vec<&str> = credentials.into_iter().filter(|key| context.get(key).is_some()).collect();
        let is_current = file.current.as_ref() == Some(name);
        let has_ended = store.has_ended(name, context);
        vec![json!(name), json!(is_current), json!(context.address()), json!(credentials), json!(has_ended)]
    };
    file.contexts.iter().map(record).collect()
}

fn fields(name: &str, context: &Context) -> Vec<(&'static str, Value)> {
    let values = settings::ALL.iter().filter_map(|setting| Some((setting.key, json!(context.get(setting.key)?))));
    std::iter::once(("name", json!(name))).chain(values).collect()
}

fn hide_credentials(fields: &mut [(&'static str, Value)]) {
    for (key, value) in fields {
        if settings::find(key).is_some_and(|setting| setting.kind == Kind::Secret) {
            *value = json!("(hidden)");
        }
    }
}

/// Leaves out the cluster token, which no client program needs.
fn export_line(context: &Context) -> String {
    let assignment =
        |key: &str| Some(format!(" CONCLAVE_{}={}", key.to_uppercase(), print::quote_for_shell(context.get(key)?)));
    let keys = ["address", "token", "tls_ca", "tls_cert", "tls_key"];
    format!("export{}", keys.into_iter().filter_map(assignment).collect::<String>())
}

/// Runs `conclave console`.
pub fn print_console_link(ConsoleArgs { client, console_link }: ConsoleArgs) -> Result<()> {
    let link = console_link.map(|link| link.0).unwrap_or_else(|| {
        let token = client.token.as_deref().map(|token| utf8_percent_encode(trim_invisible(token), ESCAPED));
        format!("{}/console/{}", client.url(), token.map(|token| format!("#token={token}")).unwrap_or_default())
    });
    match client.output {
        Output::Table => print::line(&link),
        Output::Json => print::text(&print::document(&json!({"url": link}))?),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECRET: &str = "a-secret-of-some-length";

    fn context() -> Context {
        let mut context = Context::default();
        for setting in settings::ALL {
            context.set(setting.key, if setting.kind == Kind::Secret { SECRET } else { "it's" });
        }
        context
    }

    #[test]
    fn list_and_get_print_no_credential() {
        let file = Contexts { current: None, contexts: [("a".to_owned(), context())].into() };
        assert!(!json!(records(&Store::new("/nowhere".into()), &file)).to_string().contains(SECRET));
        let mut fields = fields("a", &context());
        let secrets = |fields: &[(&'static str, Value)]| fields.iter().filter(|(_, value)| value == SECRET).count();
        assert_eq!(secrets(&fields), 3);
        hide_credentials(&mut fields);
        assert_eq!(secrets(&fields), 0);
    }

    #[test]
    fn export_line_is_quoted_and_lacks_the_cluster_token() {
        let line = export_line(&context());
        assert!(line.starts_with(&format!(r"export CONCLAVE_ADDRESS='it'\''s' CONCLAVE_TOKEN={SECRET} ")), "{line}");
        assert!(!line.contains("CLUSTER"), "{line}");
    }
}
