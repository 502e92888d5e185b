//! Tests the loading and reloading of certificate and key files.

use super::*;
use crate::credentials::{Files, Requirements, Trust};
use crate::reload::Watcher;

fn load_host(files: &NodeTlsFiles, advertised: &str) -> Result<(), (FileKind, FileProblem)> {
    match NodeTls::for_host(files, NodeTlsMode::Require, advertised) {
        Ok(_) => Ok(()),
        Err(TlsError::File { kind, problem, .. }) => Err((kind, problem)),
        Err(other) => panic!("{other}"),
    }
}

/// Loads the files. Returns a function that checks them for changes three times, and returns what each check did.
fn watch(files: Files) -> impl FnMut() -> [&'static str; 3] {
    let contents = files.read().unwrap();
    let credentials = files.parse(&contents).unwrap();
    let mut watcher = Watcher::new(files, contents, &credentials);
    move || {
        [(); 3].map(|()| match watcher.check() {
            Ok(None) => "nothing",
            Ok(Some(_)) => "loaded",
            Err(_) => "warning",
        })
    }
}

fn node_files(NodeTlsFiles { cert, key, ca }: NodeTlsFiles, requirements: Requirements) -> Files {
    Files { trust: Trust::File(ca), cert_and_key: Some((cert, key)), requirements }
}

#[test]
fn unusable_certificate_or_key_is_refused_with_the_file_and_the_cause() {
    let ca = TestCa::new("ours");
    let Issued { certificate_pem: cert, key_pem: key } = ca.authority.issue(&["host"]).unwrap();
    let other = ca.authority.issue(&["other"]).unwrap();
    let expired = ca.authority.issue_expired(&["host"]).unwrap();
    let encrypted = key.replace("PRIVATE KEY", "ENCRYPTED PRIVATE KEY");
    let mismatch = FileProblem::KeyMismatch { certificate: ca.issue("host").cert };
    let wrong_name = FileProblem::WrongName { name: "host".to_owned() };
    let rows: [(&str, &str, _, _); 7] = [
        ("", &key, FileKind::Certificate, FileProblem::NoCertificate),
        (&cert[..100], &key, FileKind::Certificate, FileProblem::NotPem),
        (&expired.certificate_pem, &expired.key_pem, FileKind::Certificate, FileProblem::Expired),
        (&other.certificate_pem, &other.key_pem, FileKind::Certificate, wrong_name),
        (&cert, &cert, FileKind::Key, FileProblem::NoKey),
        (&cert, &encrypted, FileKind::Key, FileProblem::EncryptedKey),
        (&cert, &other.key_pem, FileKind::Key, mismatch),
    ];
    for (cert, key, kind, problem) in rows {
        let files = ca.save("host", &Issued { certificate_pem: cert.to_owned(), key_pem: key.to_owned() });
        assert_eq!(load_host(&files, "host:7100"), Err((kind, problem)));
    }
}

#[test]
fn certificate_chain_with_crlf_line_endings_loads_for_each_of_its_dns_names_and_ips() {
    let ca = TestCa::new("ours");
    let issued = ca.authority.issue(&["host-0.hosts", "10.0.0.1", "::1"]).unwrap();
    let certificate_pem = (issued.certificate_pem + ca.authority.certificate_pem().as_str()).replace('\n', "\r\n");
    let files = ca.save("host", &Issued { certificate_pem, key_pem: issued.key_pem.replace('\n', "\r\n") });
    for advertised in ["host-0.hosts:7100", "10.0.0.1:7100", "[::1]:7100"] {
        assert_eq!(load_host(&files, advertised), Ok(()), "{advertised}");
    }
}

#[test]
fn changed_files_are_loaded_when_they_stop_changing_and_an_invalid_change_causes_one_warning() {
    let ca = TestCa::new("ours");
    let NodeTlsFiles { cert, key, .. } = ca.issue("host");
    let cert_and_key = Some((cert.clone(), key.clone()));
    let files = Files { trust: Trust::None, cert_and_key, requirements: Requirements::Server };
    let mut check_three_times = watch(files);
    assert_eq!(check_three_times(), ["nothing"; 3]);
    let renewed = ca.authority.issue(&["host"]).unwrap();
    fs::write(&cert, &renewed.certificate_pem).unwrap();
    assert_eq!(check_three_times(), ["nothing", "warning", "nothing"]);
    fs::write(&key, &renewed.key_pem).unwrap();
    assert_eq!(check_three_times(), ["nothing", "loaded", "nothing"]);
    fs::remove_file(&key).unwrap();
    assert_eq!(check_three_times(), ["nothing", "warning", "nothing"]);
}

#[test]
fn renewal_from_another_ca_is_loaded_only_once_the_own_ca_file_has_that_ca() {
    // The second CA has the first one's name and a new key, as after a renewal by cert-manager.
    for (name, requirements) in
        [("other", Requirements::Client), ("ours", Requirements::Host { address: "host:1".into() })]
    {
        let (ca, next) = (TestCa::new("ours"), Authority::new(name).unwrap());
        let mut check_three_times = watch(node_files(ca.issue("host"), requirements));
        ca.save("host", &next.issue(&["host"]).unwrap());
        assert_eq!(check_three_times(), ["nothing", "warning", "nothing"]);
        fs::write(ca.path(), [ca.authority.certificate_pem(), next.certificate_pem()].concat()).unwrap();
        assert_eq!(check_three_times(), ["nothing", "loaded", "nothing"]);
        fs::write(ca.path(), ca.authority.certificate_pem()).unwrap();
        assert_eq!(check_three_times(), ["nothing", "warning", "nothing"], "the wrong CA was removed");
    }
}

#[test]
fn gateway_that_started_with_a_certificate_of_a_separate_ca_can_renew_it() {
    let (hosts, gateways) = (TestCa::new("hosts"), TestCa::new("gateways"));
    let files = NodeTlsFiles { ca: hosts.path(), ..gateways.issue("gateway") };
    let mut check_three_times = watch(node_files(files, Requirements::Client));
    gateways.issue("gateway");
    assert_eq!(check_three_times(), ["nothing", "loaded", "nothing"]);
}

#[test]
fn every_pem_block_is_read_despite_byte_order_marks_utf16_and_indentation() {
    let encodings: [fn(&str) -> Vec<u8>; 6] = [
        |pem| format!("\u{feff}{pem}").into_bytes(),
        |pem| format!("\u{feff}{pem}").encode_utf16().flat_map(u16::to_le_bytes).collect(),
        |pem| pem.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        |pem| b"# appended\n".iter().copied().chain(pem.encode_utf16().flat_map(u16::to_le_bytes)).collect(),
        |pem| pem.lines().flat_map(|line| format!("  {line}\u{a0}\r\n").into_bytes()).collect(),
        |pem| [b"# Z\xfcrich\n", pem.as_bytes()].concat(),
    ];
    let (ca, other) = (TestCa::new("ours"), Authority::new("other").unwrap());
    for (index, encode) in encodings.into_iter().enumerate() {
        let paths = ca.issue("host");
        for path in [&paths.cert, &paths.key] {
            fs::write(path, encode(&fs::read_to_string(path).unwrap())).unwrap();
        }
        fs::write(&paths.ca, [&ca.authority, &other].map(|ca| encode(&ca.certificate_pem())).concat()).unwrap();
        let files = node_files(paths, Requirements::Client);
        let credentials = files.parse(&files.read().unwrap()).unwrap();
        assert_eq!((credentials.roots.len(), credentials.own_ca_rejection), (2, None), "encoding {index}");
    }
}
