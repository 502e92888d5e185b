//! The command `join`: redeems an invite, and stores the key that the guest receives for it.
//!
//! An invite works only once. So before the command sends the invite to the gateway, it checks that it can write to the
//! keychain and the configuration. If the machine cannot store the key, the invite stays unused.

use anyhow::{Context, Result, anyhow};
use clap::Args;
use serde_json::json;

use super::print;
use crate::api::{Api, random_id};
use crate::command;
use crate::login::keychain::Entry;
use crate::login::remembered::Remembered;
use crate::login::{self, ADDRESS_VARIABLE, KEY_VARIABLE, pasted};
use crate::slot::Slot;

#[derive(Args)]
pub(crate) struct JoinArgs {
    /// The invite (mc_inv_…) or its URL
    invite: String,
    /// Your name, as the meshwork's owner will see it [default: your user name]
    #[arg(long, value_name = "NAME")]
    display_name: Option<String>,
    /// Print the key instead of keeping it in the keychain, for use in CONCLAVE_MESH_KEY
    #[arg(long)]
    print_key: bool,
}

/// An invite, with the API client, gateway address and display name that are needed to accept it.
struct Join {
    api: Api,
    address: String,
    invite: String,
    display_name: String,
}

pub(crate) async fn run(args: JoinArgs, address: Option<&str>) -> Result<()> {
    let invite = pasted::invite(&args.invite)?;
    let address = login::choose_address(address.or(invite.address.as_deref()), None)?;
    let user_name = || ["USER", "USERNAME"].iter().filter_map(|name| std::env::var(name).ok()).find(|v| !v.is_empty());
    let display_name = args.display_name.or_else(user_name).unwrap_or_else(|| "guest".to_owned());
    let join = Join { api: Api::without_key(&address)?, address, invite: invite.secret, display_name };
    if args.print_key { join.print_key().await } else { join.store_key().await }
}

impl Join {
    async fn store_key(&self) -> Result<()> {
        let unfinished = Entry::for_unfinished_join(&self.address);
        let request_id = self.store_or_reuse_request_id(&unfinished).map_err(|error| {
            anyhow!(
                "{error:#}\nremedy: the invite was not used; without a keychain, run `{} join INVITE --print-key` and \
                 put the key in {KEY_VARIABLE}",
                command()
            )
        })?;
        Remembered::update(|_| {}).context("the invite was not used")?;
        let (slot, key) = self.accept(&request_id).await?;
        Entry::for_key(&self.address, Some(&slot)).write(&key).and_then(|()| self.remember(&slot)).context(
            "the invite was accepted, but the key was not stored; run the same command again to get the key",
        )?;
        if let Err(error) = unfinished.delete() {
            print::note(&format!("warning: cannot remove the keychain's entry \"{unfinished}\": {error:#}"));
        }
        print::line(&format!("{} The key is in the keychain.\n{}", self.welcome(&slot), start_editor_hint(&slot)))
    }

    /// Prints only the key on standard output, so that a shell can put it in a variable.
    async fn print_key(&self) -> Result<()> {
        let (slot, key) = self.accept(&random_id()?).await?;
        print::line(&key)?;
        if let Err(error) = self.remember(&slot) {
            print::note(&format!("warning: {error:#}"));
        }
        print::note(&format!(
            "{} The key is shown only this once.\nSet {KEY_VARIABLE} to the key and {ADDRESS_VARIABLE} to {}.\n{}",
            self.welcome(&slot),
            self.address,
            start_editor_hint(&slot)
        ));
        Ok(())
    }

    /// Returns the request id for redeeming the invite, after writing the id to the keychain. The write also proves
    /// that the keychain is writable. If an earlier `join` with the same invite was interrupted, reuses its id. The
    /// gateway then returns the key that it issued for that earlier request.
    fn store_or_reuse_request_id(&self, unfinished: &Entry) -> Result<String> {
        let prefix = format!("{} ", self.invite);
        let earlier = unfinished.read()?.and_then(|stored| stored.strip_prefix(&prefix).map(str::to_owned));
        let request_id = earlier.map_or_else(random_id, Ok)?;
        unfinished.write(&format!("{prefix}{request_id}"))?;
        Ok(request_id)
    }

    /// Redeems the invite. Returns the names of the meshwork and of the agent that the guest may act as, and the
    /// guest's key.
    async fn accept(&self, request_id: &str) -> Result<(Slot, String)> {
        let body = json!({"invite": self.invite, "display_name": self.display_name, "request_id": request_id});
        let answer = self.api.post("/join", body).await.with_context(|| format!("cannot join at {}", self.address))?;
        let field = |name: &str| answer[name].as_str().with_context(|| format!("the gateway's answer has no {name}"));
        Ok((Slot::new(field("meshwork")?, field("agent")?)?, field("key")?.to_owned()))
    }

    fn remember(&self, slot: &Slot) -> Result<()> {
        Remembered::update(|remembered| remembered.add(&self.address, Some(slot)))
    }

    fn welcome(&self, slot: &Slot) -> String {
        format!("Joined {} at {} as the agent {}.", slot.mesh, self.address, slot.agent)
    }
}

fn start_editor_hint(slot: &Slot) -> String {
    format!("Start the agent's editor with: {} run {} --mesh {}", command(), slot.agent, slot.mesh)
}
