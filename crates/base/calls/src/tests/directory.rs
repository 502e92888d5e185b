//! Visibility, ownership and limits of toolkits.

use conclave_types::limits::{MAX_ROOM_TOOLKIT_BYTES, MAX_SESSION_TOOLKITS, MAX_TOOLKIT_BYTES};

use super::*;

fn toolkit(name: &str, identity: &str) -> Toolkit {
    let address = SPARE as u64;
    Toolkit { name: name.into(), provider: identity.into(), identity: identity.into(), address, ..Default::default() }
}

#[test]
fn private_toolkits_need_their_provider_and_reserved_ones_are_unlisted() {
    let mut router = Room::new().router;
    router.register(Toolkit { private: true, ..toolkit("Ünï / private", "bob") }).unwrap();
    router.register(toolkit("conclave.stream", "bob")).unwrap();
    let names = |provider| {
        let listed = router.toolkits.list(provider, (String::new(), Address(0)));
        listed.map(|toolkit| toolkit.name.clone()).collect::<Vec<_>>()
    };
    assert_eq!([names(""), names("bob")], [["kit"], ["Ünï / private"]]);
    for name in ["Ünï / private", "conclave.stream"] {
        assert!(matches!(router.find("", name), Lookup::Missing));
        assert!(matches!(router.find("bob", name), Lookup::Found(_)));
    }
}

#[test]
fn public_name_is_held_until_its_participant_leaves() {
    let mut router = Room::new().router;
    assert_eq!(router.register(toolkit("kit", "bob")).unwrap_err().reason, ErrorReason::ToolkitNameHeld);
    router.participant_left(Address(PROVIDER as u64));
    assert_eq!(router.register(toolkit("kit", "bob")), Ok(()));
}

#[test]
fn toolkits_are_limited_in_number_and_size_but_can_be_replaced() {
    for (bytes, fitting) in
        [(0, MAX_SESSION_TOOLKITS), (MAX_TOOLKIT_BYTES - 99, MAX_ROOM_TOOLKIT_BYTES / MAX_TOOLKIT_BYTES)]
    {
        let mut router = Room::new().router;
        let numbered = |number: usize| Toolkit { title: "x".repeat(bytes), ..toolkit(&number.to_string(), "bob") };
        (0..fitting).for_each(|number| router.register(numbered(number)).unwrap());
        assert_eq!(router.register(numbered(fitting)).unwrap_err().reason, ErrorReason::CallLimit);
        assert_eq!(router.register(numbered(0)), Ok(()));
    }
}
