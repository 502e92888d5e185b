//! Tests that a data folder stays bound to one node of one cluster.

use super::*;

pub(crate) fn token() -> ClusterToken {
    "the token of the tests".parse().unwrap()
}

fn hosts() -> Vec<String> {
    (1..=3).map(|n| format!("host-{n}:7000")).collect()
}

pub(crate) fn founder() -> Origin {
    Origin::founder(hosts(), "host-2:7000").unwrap()
}

#[test]
fn reopened_folder_keeps_its_node_and_cluster_ids() {
    let root = tempfile::tempdir().unwrap();
    let path = root.path().join("data");
    let folder = DataFolder::open(&path, &token(), founder()).unwrap();
    assert_eq!((folder.cluster(), folder.origin().meta_replica()), (None, Some(ReplicaId(2))));
    folder.learn_cluster(ClusterUuid([3; 16])).unwrap();

    let again = DataFolder::open(&path, &token(), founder()).unwrap();
    assert_eq!(again.node(), folder.node());
    assert_eq!(again.cluster(), Some(ClusterUuid([3; 16])));
    again.learn_cluster(ClusterUuid([3; 16])).unwrap();
    let refused = again.learn_cluster(ClusterUuid([4; 16])).unwrap_err().to_string();
    assert!(refused.contains("belongs to cluster 0303") && refused.contains("not to cluster 0404"), "{refused}");

    let other = DataFolder::open(root.path().join("other"), &token(), founder()).unwrap();
    assert_ne!(other.node(), folder.node());
}

#[test]
fn data_folder_refuses_a_changed_token_host_list_or_position_in_the_host_list() {
    let root = tempfile::tempdir().unwrap();
    DataFolder::open(root.path(), &token(), founder()).unwrap();
    let open = |token: &str, origin| DataFolder::open(root.path(), &token.parse().unwrap(), origin).unwrap_err();

    let refused = open("some other cluster's token", founder());
    assert!(matches!(refused, FolderError::Token { .. }), "{refused}");

    let mut longer = hosts();
    longer.push("host-4:7000".into());
    let refused = open("the token of the tests", Origin::founder(longer, "host-2:7000").unwrap()).to_string();
    let reason = "was started as host 2 of the initial hosts host-1:7000,host-2:7000,host-3:7000, not as host 2 of \
                  the initial hosts host-1:7000,host-2:7000,host-3:7000,host-4:7000: start it as before";
    assert!(refused.contains(reason), "{refused}");

    let refused = open("the token of the tests", Origin::founder(hosts(), "host-1:7000").unwrap());
    assert!(matches!(refused, FolderError::Origin { .. }), "{refused}");
    let refused = open("the token of the tests", Origin::Joined).to_string();
    assert!(refused.contains("not to join a cluster"), "{refused}");
}

#[test]
fn folder_with_unrelated_files_is_refused_and_not_modified() {
    let root = tempfile::tempdir().unwrap();
    fs::write(root.path().join("photo.jpg"), "x").unwrap();
    let refused = DataFolder::open(root.path(), &token(), founder()).unwrap_err();
    assert!(matches!(&refused, FolderError::Foreign { found, .. } if found == "photo.jpg"), "{refused}");
    assert_eq!(fs::read_dir(root.path()).unwrap().count(), 1);
}

#[test]
fn identity_file_that_is_damaged_or_has_another_format_version_is_refused() {
    let root = tempfile::tempdir().unwrap();
    DataFolder::open(root.path(), &token(), founder()).unwrap();
    let file = root.path().join(FILE);
    let good = fs::read_to_string(&file).unwrap();
    let open_with = |text: &str| {
        fs::write(&file, text).unwrap();
        DataFolder::open(root.path(), &token(), founder()).unwrap_err()
    };
    assert!(matches!(open_with(&good.replace("format = 1", "format = 2")), FolderError::Format { found: 2, .. }));
    for damaged in ["", "hello", &good[..good.len() / 2], &good.replace("node = ", "node = zz")] {
        let refused = open_with(damaged);
        assert!(matches!(refused, FolderError::Damaged { .. }), "{damaged:?}: {refused}");
    }
}

#[test]
fn reload_reads_identity_changes_made_by_another_process() {
    let root = tempfile::tempdir().unwrap();
    let open = || DataFolder::open(root.path(), &token(), founder()).unwrap();
    let (waiting, other) = (open(), open());
    other.verdict().condemn("block 7").unwrap();
    assert_eq!(waiting.condemned(), None);
    waiting.reload().unwrap();
    assert_eq!(waiting.condemned(), Some("block 7".into()));
}

#[test]
fn folder_opens_after_an_interrupted_first_identity_write() {
    let root = tempfile::tempdir().unwrap();
    fs::write(root.path().join(NEW_FILE), "conclave ide").unwrap();
    DataFolder::open(root.path(), &token(), founder()).unwrap();
    assert!(!root.path().join(NEW_FILE).exists());
}

#[test]
fn the_first_three_or_five_hosts_hold_the_metadata_group() {
    for (hosts, meta) in [(1, 1), (2, 2), (3, 3), (4, 3), (5, 5), (9, 5)] {
        let list: Vec<String> = (0..hosts).map(|n| format!("host-{n}:1")).collect();
        let replicas: Vec<_> =
            list.iter().filter_map(|host| Origin::founder(list.clone(), host).unwrap().meta_replica()).collect();
        assert_eq!(replicas, (1..=meta).map(ReplicaId).collect::<Vec<_>>());
    }
    assert_eq!(Origin::Joined.meta_replica(), None);
}

#[test]
fn initial_hosts_must_include_this_host_and_have_no_duplicates() {
    assert!(Origin::founder(hosts(), "host-9:7000").is_err());
    assert!(Origin::founder(vec!["a:1".into(), "a:1".into()], "a:1").is_err());
    assert!(Origin::founder(vec!["a".into()], "a").is_err());
}
