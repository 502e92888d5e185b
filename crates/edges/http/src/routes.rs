//! Builds the routes from the API's descriptor, and finds the route of a request.

use std::sync::LazyLock;

use conclave_proto::methods::{Method, Resume};
use prost_reflect::{DescriptorPool, FieldDescriptor, MethodDescriptor};

use crate::problem::Problem;
use crate::template::{ROOT, Template};

/// The routes of this build. They are read at the first request.
pub static ROUTES: LazyLock<Routes> = LazyLock::new(|| {
    Routes::read(conclave_proto::ANNOTATED_DESCRIPTOR_SET).expect("the options of this build are valid")
});

pub struct Routes {
    /// One route per method: that of its option `(http)`, or else `POST /v1/Service/Method`.
    pub documented: Vec<Route>,
    /// `POST /v1/Service/Method` for the methods with an option, so that adding an option breaks no client.
    aliases: Vec<Route>,
}

/// An HTTP method and a path that lead to a method of the API.
#[derive(Debug)]
pub struct Route {
    pub http_method: http::Method,
    pub template: Template,
    pub method: &'static Method,
    pub descriptor: MethodDescriptor,
}

impl Routes {
    /// Reads an encoded `FileDescriptorSet`. Methods that take a stream of requests or encoded calls get no route.
    fn read(descriptors: &[u8]) -> Result<Routes, String> {
        let pool = DescriptorPool::decode(descriptors).map_err(|error| error.to_string())?;
        let option = pool.get_extension_by_name("conclave.v1.http").ok_or("the option `http` is not defined")?;
        let mut routes = Routes { documented: Vec::new(), aliases: Vec::new() };
        for service in pool.services().filter(|service| service.name() != "BundleService") {
            for method in service.methods().filter(|method| !method.is_client_streaming()) {
                let parse =
                    |text: &str| Route::parse(text, &method).map_err(|rule| format!("{}: {rule}", method.name()));
                let by_name = parse(&format!("POST {ROOT}{}/{}", service.name(), method.name()))?;
                match method.options().get_extension(&option).as_str() {
                    None | Some("") => routes.documented.push(by_name),
                    Some(text) => {
                        routes.documented.push(parse(text)?);
                        routes.aliases.push(by_name);
                    }
                }
            }
        }
        Ok(routes)
    }

    /// Returns the route of a request, or a problem with status 404 or 405.
    pub fn find(&self, http_method: &http::Method, path: &str) -> Result<&Route, Problem> {
        let segments: Vec<&str> = path.strip_prefix(ROOT).unwrap_or_default().split('/').collect();
        let routes = self.documented.iter().chain(&self.aliases);
        let mut matching: Vec<&Route> = routes.filter(|route| route.template.matches(&segments)).collect();
        // A known verb is never part of a name, so that a wrong HTTP method cannot act on another resource.
        if matching.iter().any(|route| route.template.has_verb()) {
            matching.retain(|route| route.template.has_verb());
        }
        match matching.iter().find(|route| route.http_method == http_method) {
            Some(route) => Ok(route),
            None if matching.is_empty() => Err(Problem::path_not_found()),
            None => {
                let allowed: Vec<&str> = matching.iter().map(|route| route.http_method.as_str()).collect();
                Err(Problem::method_not_allowed(&allowed.join(", ")))
            }
        }
    }
}

impl Route {
    fn parse(text: &str, descriptor: &MethodDescriptor) -> Result<Route, &'static str> {
        let (http_method, path) = text.split_once(' ').ok_or("the option must be an HTTP method and a path")?;
        let http_method = http_method.parse().map_err(|_| "the HTTP method is not valid")?;
        let template = Template::parse(path)?;
        if template.field_variables().any(|name| descriptor.input().get_field_by_name(name).is_none()) {
            return Err("a variable outside the brackets must be a field of the request");
        }
        let grpc_path = format!("/{}/{}", descriptor.parent_service().full_name(), descriptor.name());
        let method = Method::by_path(&grpc_path).ok_or("the method is not in conclave.v1")?;
        Ok(Route { http_method, template, method, descriptor: descriptor.clone() })
    }

    pub fn is_stream(&self) -> bool {
        self.descriptor.is_server_streaming()
    }

    /// True for a stream whose responses are deliveries, which must not be dropped.
    pub fn leases_items(&self) -> bool {
        self.method.resume == Resume::AsConsumer
    }

    /// True for a stream that can continue after a revision.
    pub fn can_resume(&self) -> bool {
        matches!(self.method.resume, Resume::AfterRevision | Resume::AfterRevisionWithoutCreate)
    }

    /// True if the path supplies this field of the request.
    pub fn is_in_path(&self, field: &FieldDescriptor) -> bool {
        (field.number() == 1 && self.template.has_resource())
            || self.template.field_variables().any(|name| name == field.name())
    }
}

#[cfg(test)]
mod tests {
    use conclave_proto::methods::{Kind, METHODS};

    use super::*;

    #[test]
    fn every_method_but_sessions_and_bundles_has_a_route_that_no_other_hides() {
        let routed = METHODS.iter().filter(|method| !matches!(method.kind, Kind::Session | Kind::Bundle));
        assert_eq!(ROUTES.documented.len(), routed.count());
        for route in ROUTES.documented.iter().chain(&ROUTES.aliases) {
            let found = ROUTES.find(&route.http_method, &route.template.to_openapi()).unwrap();
            assert_eq!(found.method.name, route.method.name);
            let is_write = matches!(route.method.kind, Kind::Write | Kind::Receive | Kind::Ephemeral);
            assert!(!is_write || route.http_method != http::Method::GET, "{}", route.method.name);
        }
    }

    #[test]
    fn method_without_the_option_appears_under_its_name() {
        // This descriptor has no custom options.
        let routes = Routes::read(conclave_proto::FILE_DESCRIPTOR_SET).unwrap();
        assert_eq!(routes.find(&http::Method::POST, "/v1/StateService/PutEntry").unwrap().method.name, "PutEntry");
        let document = crate::openapi::document(&routes);
        assert_eq!(document["paths"]["/v1/StateService/PutEntry"]["post"]["operationId"], "PutEntry");
    }

    #[test]
    fn invalid_option_is_refused() {
        for text in ["/v1/rooms", "GET /rooms", "GET /v1/[rooms/{room}", "GET /v1/[a/{b...}]/c", "GET /v1/{unknown}"] {
            assert!(Route::parse(text, &ROUTES.documented[0].descriptor).is_err(), "{text}");
        }
    }
}
