//! Runs the browser tests in `tests/console`, which start their own cluster.

use std::time::Duration;

use conclave_tests::browser::Kit;
use conclave_tests::cluster::binary;
use conclave_tests::console;
use conclave_tests::node::{report_skipped, test_name};
use conclave_tests::site::{Need, enclosed};

#[test]
fn every_screen_and_rule_of_the_console_works_in_chromium() {
    if let Err(missing) = Kit::find() {
        return report_skipped(&test_name(), &missing);
    }
    // Each wait has its own limit. This one must hold on a machine at half its speed, beside another suite.
    let within = Duration::from_secs(3_500);
    enclosed(&[Need::Isolation], within, || async { console::run("run.mjs", &[], &binary()?).await });
}

#[test]
fn every_screen_and_rule_of_the_console_works_in_firefox() {
    if let Err(missing) = Kit::find() {
        return report_skipped(&test_name(), &missing);
    }
    let within = Duration::from_secs(3_500);
    enclosed(&[Need::Isolation], within, || async { console::run("run.mjs", &["--firefox"], &binary()?).await });
}

/// The gate runs this one area.
#[test]
fn messages_appear_live_in_chromium() {
    if let Err(missing) = Kit::find() {
        return report_skipped(&test_name(), &missing);
    }
    let within = Duration::from_secs(600);
    enclosed(&[Need::Isolation], within, || async { console::run("run.mjs", &["messages"], &binary()?).await });
}

#[test]
fn chat_example_keeps_its_answers_in_chromium_and_firefox() {
    if let Err(missing) = Kit::find() {
        return report_skipped(&test_name(), &missing);
    }
    let within = Duration::from_secs(1_200);
    enclosed(&[Need::Isolation], within, || async { console::run("run.mjs", &["examples/chat"], &binary()?).await });
}

#[test]
fn the_console_shows_the_log_of_a_service_in_a_container() {
    if let Err(missing) = Kit::find() {
        return report_skipped(&test_name(), &missing);
    }
    let within = Duration::from_secs(300);
    enclosed(&[Need::Engine], within, || async { console::run("run.mjs", &["engine/logs"], &binary()?).await });
}

/// It opens no page, and takes too long to share the time limit of the other areas.
#[test]
fn pool_commits_each_job_once_in_many_rooms_under_faults() {
    if let Err(missing) = Kit::find() {
        return report_skipped(&test_name(), &missing);
    }
    let within = Duration::from_secs(3_500);
    enclosed(&[Need::Isolation], within, || async { console::run("run.mjs", &["pools/faults"], &binary()?).await });
}
