//! Checks the rendered manifests against the committed ones, the Kubernetes schemas and the rules for pods.

use std::fs;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::json;

use crate::chart::kit::{CASES, GENERATED, chart, golden, kit, output, values};
use crate::chart::manifest::{containers, named, pods};

const REWRITE: &str = "CONCLAVE_REWRITE";
/// Kubernetes versions to validate against: the oldest that the chart supports, and the newest with available schemas.
const KUBERNETES: [&str; 2] = ["1.30", "1.37"];
/// Resource kinds that are not part of core Kubernetes and so have no schema.
const WITHOUT_SCHEMA: [&str; 4] = ["Certificate", "HTTPRoute", "PodMonitor", "PrometheusRule"];
/// Runs `kubernetes_validate` with a cache, without which it parses all schemas again for each resource.
const VALIDATE: &str = "
import functools, sys
from kubernetes_validate import __main__, utils
utils.schema_contents = functools.cache(utils.schema_contents)
sys.exit(__main__.main())
";

#[test]
fn the_chart_renders_the_golden_manifests() -> Result<()> {
    let Some(kit) = kit("the_chart_renders_the_golden_manifests") else { return Ok(()) };
    for case in CASES {
        let values = values(case);
        output(kit.helm_command().args(["lint", "--strict", "--values", &values]).arg(chart()))?;
        let mut rendered = kit.render(&["--values", &values])?;
        if case == "defaults" {
            rendered = without_random_data(&rendered);
        }
        if std::env::var_os(REWRITE).is_some() {
            fs::write(golden(case), &rendered)?;
        }
        let committed = fs::read_to_string(golden(case)).unwrap_or_default();
        let differs = committed.lines().zip(rendered.lines()).find(|(then, now)| then != now);
        ensure!(
            committed == rendered,
            "helm/golden/{case}.yaml is not what the chart renders; `{REWRITE}=1 cargo xtask test golden_manifests` accepts \
             it; first difference: {differs:?}"
        );
    }
    Ok(())
}

/// Replaces the generated token, keys and certificates with the word "random" in Base64.
fn without_random_data(manifests: &str) -> String {
    let replace = |line: &str| match line.split_once(": ") {
        Some((key @ ("  token" | "  ca.crt" | "  tls.crt" | "  tls.key"), _)) => format!("{key}: cmFuZG9t\n"),
        _ => format!("{line}\n"),
    };
    manifests.lines().map(replace).collect()
}

#[test]
fn manifests_pass_strict_kubernetes_schema_validation() -> Result<()> {
    let Some(kit) = kit("manifests_pass_strict_kubernetes_schema_validation") else { return Ok(()) };
    let folder = tempfile::tempdir()?;
    let generated = folder.path().join("generated.yaml");
    fs::write(&generated, kit.render(&["--values", &values(GENERATED)])?)?;
    for version in KUBERNETES {
        let mut command = Command::new(&kit.python);
        command.args(["-c", VALIDATE, "--strict", "-k", version]).args(CASES.map(golden)).arg(&generated);
        let said = output(&mut command).with_context(|| format!("Kubernetes {version}"))?;
        // The validator only warns about a resource kind for which it has no schema. Treat that warning as a failure,
        // unless the kind is listed in `WITHOUT_SCHEMA`.
        let has_none = |line: &str| WITHOUT_SCHEMA.iter().any(|kind| line.contains(kind));
        let unknown = said.lines().find(|line| line.contains("WARN") && !has_none(line));
        ensure!(unknown.is_none(), "Kubernetes {version}: {unknown:?}");
    }
    Ok(())
}

#[test]
fn every_container_runs_unprivileged() -> Result<()> {
    let Some(kit) = kit("every_container_runs_unprivileged") else { return Ok(()) };
    for case in CASES {
        let manifests = kit.read(&golden(case))?;
        let pods = pods(&manifests);
        ensure!(pods.len() >= 5, "{case}: hosts, gateways, the test and the hooks make {} kinds of pods", pods.len());
        for pod in pods {
            let context = &pod["securityContext"];
            ensure!(context["runAsNonRoot"] == json!(true), "{case}: {context}");
            ensure!(context["seccompProfile"]["type"] == json!("RuntimeDefault"), "{case}: {context}");
            ensure!(pod["automountServiceAccountToken"] == json!(false), "{case}: a pod may talk to Kubernetes");
            for container in containers(pod) {
                let expected = json!({
                    "allowPrivilegeEscalation": false,
                    "readOnlyRootFilesystem": true,
                    "capabilities": { "drop": ["ALL"] },
                });
                ensure!(container["securityContext"] == expected, "{case}: {container}");
                ensure!(container["resources"]["requests"]["memory"].is_string(), "{case}: {container}");
            }
        }
    }
    Ok(())
}

#[test]
fn generated_token_is_immutable_so_that_a_second_rendering_cannot_replace_it() -> Result<()> {
    let Some(kit) = kit("generated_token_is_immutable_so_that_a_second_rendering_cannot_replace_it") else {
        return Ok(());
    };
    let manifests = kit.manifests(&[])?;
    ensure!(named(&manifests, "Secret", "conclave-cluster-token")?["immutable"] == true, "the token can be replaced");
    Ok(())
}
