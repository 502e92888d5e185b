//! Calls the routes of one meshwork under the user's own name.

use std::collections::BTreeSet;

use anyhow::{Result, bail};
use http::Method;
use serde_json::Value;

use super::{client_with_account_key, elements, unknown_names};
use crate::api::Api;
use crate::setup::lookup;
use crate::slot::parse_meshwork_name;
use crate::{command, login};

pub(super) struct Team {
    pub api: Api,
    pub name: String,
}

impl Team {
    /// Finds the key for the meshwork `name`, or without a name for the user's only meshwork.
    pub async fn open(address: Option<&str>, name: Option<String>) -> Result<Team> {
        let name = match name {
            Some(name) => name,
            None => only_meshwork(address).await?,
        };
        let login = match login::guest_agents_at_gateway(address)?.into_iter().rfind(|slot| slot.mesh == name) {
            Some(slot) => login::for_agent(address, &slot).await?,
            None => login::find(address, None)?,
        };
        Ok(Team { api: Api::new(&login)?, name })
    }

    /// Returns the path of a route of the meshwork. Leaves out the parameters whose value is empty.
    pub fn path(&self, route: &str, parameters: &[(&str, &str)]) -> String {
        let given = parameters.iter().filter(|(_, value)| !value.is_empty());
        let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(given).finish();
        format!("/meshworks/{}/{route}?{query}", self.name).trim_end_matches('?').to_owned()
    }

    pub async fn get(&self, route: &str, parameters: &[(&str, &str)]) -> Result<Value> {
        self.explain(self.api.get(&self.path(route, parameters)).await).await
    }

    pub async fn delete(&self, route: &str, parameters: &[(&str, &str)]) -> Result<Value> {
        self.explain(self.api.delete(&self.path(route, parameters)).await).await
    }

    pub async fn change(&self, method: Method, route: &str, body: Value) -> Result<Value> {
        self.explain(self.api.change(method, &self.path(route, &[]), body).await).await
    }

    /// Returns the answers for all pages of a route.
    pub async fn pages(&self, route: &str, parameters: &[(&str, &str)]) -> Result<Vec<Value>> {
        let mut pages = vec![self.get(route, parameters).await?];
        while let Some(next) = pages.last().and_then(|page| page["next_page"].as_str()) {
            let mut parameters = parameters.to_vec();
            parameters.push(("page", next));
            let page = self.get(route, &parameters).await?;
            pages.push(page);
        }
        Ok(pages)
    }

    /// Returns the elements of the list `field` from all pages of a route.
    pub async fn list(&self, route: &str, parameters: &[(&str, &str)], field: &str) -> Result<Vec<Value>> {
        Ok(self.pages(route, parameters).await?.iter().flat_map(|page| elements(&page[field])).cloned().collect())
    }

    async fn explain(&self, answer: Result<Value>) -> Result<Value> {
        unknown_names::explain(answer, &self.api, &self.name, &[]).await
    }
}

async fn only_meshwork(address: Option<&str>) -> Result<String> {
    let mut names: BTreeSet<String> =
        login::guest_agents_at_gateway(address)?.into_iter().map(|slot| slot.mesh).collect();
    match client_with_account_key(address) {
        Ok(api) => {
            let answer = api.get("/meshworks?joined=true").await?;
            names.extend(
                elements(&answer["meshworks"]).iter().filter_map(|mesh| mesh["name"].as_str().map(str::to_owned)),
            );
        }
        Err(error) if names.is_empty() => return Err(error),
        Err(_) => {}
    }
    match names.first() {
        None => bail!("there are no meshworks yet; `{} go AGENT` creates one", command()),
        Some(name) if names.len() == 1 => parse_meshwork_name(name),
        Some(_) => bail!("name one of your meshworks: {}", lookup::list(&names)),
    }
}
