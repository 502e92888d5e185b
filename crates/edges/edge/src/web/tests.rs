use http::request::Parts;

use super::*;

fn request(headers: &[(&str, &str)]) -> Parts {
    let builder = http::Request::builder().uri("/mcp");
    let builder = headers.iter().fold(builder, |builder, (name, value)| builder.header(*name, *value));
    builder.body(()).unwrap().into_parts().0
}

#[test]
fn origin_is_accepted_only_if_it_matches_the_host_and_port_of_the_request() {
    for (host, origin, accepted) in [
        ("a.example:7400", "http://A.example:7400", true),
        ("a.example", "https://a.example", true),
        ("a.example:443", "https://a.example", true),
        ("[::1]:7400", "http://[::1]:7400", true),
        ("a.example:7400", "http://a.example:7401", false),
        ("a.example", "https://b.example", false),
        ("a.example", "null", false),
        ("a.example", "", false),
    ] {
        let outcome = check_origin(&request(&[("host", host), ("origin", origin)]));
        assert_eq!(outcome.is_ok(), accepted, "{origin} at {host}");
    }
    assert!(check_origin(&request(&[])).is_ok());
}

#[test]
fn base_url_uses_the_forwarded_scheme_and_ignores_an_unsafe_host_header() {
    assert_eq!(base_url(&request(&[("host", "a.example:1")]), false), "http://a.example:1");
    assert_eq!(base_url(&request(&[("host", "a.example")]), true), "https://a.example");
    assert_eq!(base_url(&request(&[("host", "a"), ("x-forwarded-proto", "https, http")]), false), "https://a");
    assert_eq!(base_url(&request(&[("host", "a;b$(c)")]), false), "http://localhost");
}

#[test]
fn query_values_are_decoded() {
    let uri = Uri::from_static("/mcp?mesh=a%2Db&agent=");
    assert_eq!(query(&uri, "mesh").as_deref(), Some("a-b"));
    assert_eq!(query(&uri, "agent").as_deref(), Some(""));
    assert_eq!(query(&uri, "hold"), None);
}

#[test]
fn line_breaks_in_the_data_cannot_end_an_event_or_add_a_field() {
    assert_eq!(
        event(Some("7"), Some("note"), "a\r\n\nid: 9\rb"),
        "id: 7\nevent: note\ndata: a\ndata: \ndata: id: 9\ndata: b\n\n"
    );
    assert_eq!(event(None, None, "{}"), "data: {}\n\n");
}

#[tokio::test(start_paused = true)]
async fn layers_refuse_large_bodies_slow_bodies_and_other_origins() {
    // Above axum's own default limit.
    const LIMIT: usize = 3 << 20;
    let refuse: Refuse = |refusal| json(refusal.status(), &Value::Null);
    let router = Router::new().fallback(|body: Bytes| async move { assert_eq!(body.len(), LIMIT) });
    let service = service(same_origin(limit_body(router, LIMIT, refuse), refuse));
    let sized = |size| Body::new(Full::new(Bytes::from(vec![b' '; size])));
    let chunks = futures::stream::iter(vec![Bytes::from(vec![b' '; LIMIT]); 2]);
    for (origin, body, status) in [
        ("http://a", sized(LIMIT), 200),
        ("http://b", sized(LIMIT), 403),
        ("http://a", sized(LIMIT + 1), 413),
        ("http://a", event_stream(chunks).into_body(), 413),
        ("http://a", event_stream(futures::stream::pending()).into_body(), 400),
    ] {
        let request = Request::from_parts(request(&[("host", "a"), ("origin", origin)]), body);
        assert_eq!(service.clone().oneshot(request).await.unwrap().status().as_u16(), status);
    }
}

#[tokio::test(start_paused = true)]
async fn body_counts_until_it_is_dropped_and_is_refused_beyond_the_share_of_its_caller() {
    const MIB: usize = 1 << 20;
    let memory = conclave_budget::Memory::new(8 * MIB);
    let read = async |participant: Option<&str>, body| {
        let footprint = conclave_budget::Footprint::new(&memory, None);
        participant.into_iter().for_each(|name| footprint.assign("shop", name));
        footprint.scope(read_body(body, 4 * MIB)).await
    };
    let sized = |size| Body::new(Full::new(Bytes::from(vec![b' '; size])));
    let kept = read(Some("ada"), sized(4 * MIB)).await.unwrap();
    let unannounced = event_stream(futures::stream::iter(vec![Bytes::from(vec![b' '; MIB]); 2])).into_body();
    for body in [sized(2 * MIB), unannounced] {
        let refusal = read(Some("ada"), body).await.unwrap_err();
        assert!(refusal.status() == 429 && refusal.to_string().contains("gateway.memory_mib"), "{refusal}");
    }
    assert_eq!(read(Some("bob"), sized(MIB)).await.map(|bytes| bytes.len()), Ok(MIB));
    assert_eq!(read(None, sized(3 * MIB)).await, Err(Refusal::NoMemory(Exceeded::Participant)));
    drop(kept);
    assert_eq!(memory.budget().used(), 0);
}
