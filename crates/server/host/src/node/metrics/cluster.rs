//! Computes the metrics that describe the whole cluster, from this host's copy of the cluster table.

use conclave_cluster::{Moves, Node, NodeState};
use conclave_telemetry::Figures;
use conclave_telemetry::metric::LabelValue;
use conclave_telemetry::metrics::{HOSTS, MOVES_ENDED, MOVES_RUNNING};

/// Adds the host counts and the counts of replica moves to `figures`. `nodes` must not include removed nodes.
pub fn add_cluster_metrics<'a>(figures: &mut Figures, nodes: impl Iterator<Item = &'a Node>, moves: &Moves) {
    let (mut up, mut draining, mut lost) = (0, 0, 0);
    for node in nodes {
        // A host that is both lost and being drained counts only as draining, as in `conclave status`.
        if node.state == NodeState::Draining {
            draining += 1;
        } else if moves.lost.contains(&node.node) {
            lost += 1;
        } else {
            up += 1;
        }
    }
    for (membership, count) in [("up", up), ("draining", draining), ("lost", lost)] {
        figures.set_with_label(&HOSTS, LabelValue::Name(membership), count);
    }
    figures.set(&MOVES_RUNNING, moves.running.len() as u64);
    figures.set(&MOVES_ENDED, moves.ended);
}

#[cfg(test)]
mod tests {
    use conclave_cluster::{Move, TableRevision};
    use conclave_telemetry::page;
    use conclave_types::{GroupId, NodeUuid};

    use super::*;

    fn node(number: u8, state: NodeState) -> Node {
        Node {
            node: NodeUuid([number; 16]),
            address: format!("host-{number}:7100"),
            zone: String::new(),
            state,
            store: 1,
        }
    }

    /// Returns the sample lines of the Prometheus metrics page, sorted and without the `#` comment lines.
    fn samples(nodes: &[Node], moves: &Moves) -> Vec<String> {
        let mut figures = Figures::default();
        add_cluster_metrics(&mut figures, nodes.iter(), moves);
        let page = page::text(&figures);
        let mut lines: Vec<String> = page.lines().filter(|line| !line.starts_with('#')).map(str::to_owned).collect();
        lines.sort();
        lines
    }

    #[test]
    fn each_host_is_counted_once_and_draining_takes_precedence_over_lost() {
        let states = [NodeState::Up, NodeState::Draining, NodeState::Draining, NodeState::Joining];
        let nodes: Vec<Node> = (0..).zip(states).map(|(number, state)| node(number, state)).collect();
        let running = Move { from: None, to: Some(nodes[3].node), began: TableRevision(5) };
        let moves =
            Moves { running: [(GroupId(1), running)].into(), lost: [nodes[0].node, nodes[1].node].into(), ended: 7 };
        let expected = [
            r#"conclave_hosts{membership="draining"} 2"#,
            r#"conclave_hosts{membership="lost"} 1"#,
            r#"conclave_hosts{membership="up"} 1"#,
            "conclave_moves_ended_total 7",
            "conclave_moves_running 1",
        ];
        assert_eq!(samples(&nodes, &moves), expected);
    }

    #[test]
    fn host_count_is_reported_as_zero_for_a_membership_state_that_no_host_is_in() {
        let samples = samples(&[node(0, NodeState::Up)], &Moves::default());
        assert!(samples.iter().any(|line| line == r#"conclave_hosts{membership="lost"} 0"#), "{samples:?}");
    }
}
