//! Tests that one project's load, connections and rooms do not get in the way of another project.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Result, ensure};
use conclave_proto::v1::{DeleteRoomRequest, ErrorReason, GetEntryRequest, ListRoomsRequest, PutEntryRequest};
use conclave_tests::claims::within;
use conclave_tests::cluster::Cluster;
use conclave_tests::neighbours::{LARGE_BYTES, Load, Tenant, percentile};
use conclave_tests::scale::small_or_full;
use conclave_tests::web::Web;
use conclave_workload::patience::eventually;
use futures::future::try_join_all;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

/// Both projects write to one log. In order of arrival, their calls would take equally long on any machine.
#[tokio::test]
async fn quiet_project_overtakes_the_backlog_of_a_busy_one_in_its_gateway_and_in_the_host() -> Result<()> {
    within(Box::pin(async {
        let cluster = Cluster::start(1, 1).await?;
        let busy = Tenant::create(&cluster, "busy", 1).await?;
        let other_gateway = cluster.start_extra_gateway()?;
        let mut quiet = Tenant::create(&cluster, "quiet", 0).await?;
        quiet.rooms = 1;
        // The other gateway comes first, while the busy project is still alone in its own.
        for address in [other_gateway.address.clone(), cluster.address()] {
            let connect = || async { Ok(conclave_client::Client::connect(&address, &quiet.key).await?) };
            quiet.client = eventually("a gateway", connect).await?;
            quiet.create_room(0).await?;
            for load in [Load::LargePuts, Load::LargePutsInSessions] {
                let probes = async {
                    let mut times = Vec::new();
                    for number in 0..20 {
                        times.push(quiet.probe(number).await?);
                    }
                    percentile(&mut times, 50)
                };
                let (own, mut theirs) =
                    busy.keep_busy(&cluster, (load, 128, vec![7; LARGE_BYTES].into()), probes).await?;
                let theirs = percentile(&mut theirs, 50)?;
                eprintln!("{load:?} at {address}: {own:?} beside {theirs:?}");
                ensure!(2 * own < theirs, "the quiet project waited behind the busy one");
            }
        }
        Ok(())
    }))
    .await
}

#[tokio::test]
async fn idle_and_slow_connections_do_not_keep_a_healthy_client_out() -> Result<()> {
    within(Box::pin(async {
        let maximum = getrlimit(Resource::Nofile).maximum;
        setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?;
        let cluster = Cluster::start(1, 1).await?;
        let mut tenant = Tenant::create(&cluster, "shop", 1).await?;
        let mut idle = Vec::new();
        for _ in 0..small_or_full(1_000, 10_000) {
            idle.push(TcpStream::connect(cluster.gateway_address()).await?);
        }
        let head = format!("HTTP/1.1\r\nhost: a\r\nauthorization: Bearer {}\r\ncontent-length: 99", tenant.key);
        let beginnings = [
            "GET /v1/rooms HTTP/1.1\r\nx-slow: ".to_owned(),
            format!("POST /v1/rooms/slow {head}\r\ncontent-type: application/json\r\n\r\n"),
            format!(
                "POST /conclave.v1.RoomService/GetRoom {head}\r\ncontent-type: application/grpc-web\r\n\r\n\0\0\0\0^"
            ),
        ];
        let mut slow = Vec::new();
        for beginning in beginnings.iter().cycle().take(1_000) {
            let mut connection = TcpStream::connect(cluster.gateway_address()).await?;
            connection.write_all(beginning.as_bytes()).await?;
            slow.push(connection);
        }
        let mut seconds = tokio::time::interval(Duration::from_secs(1));
        for second in 0..small_or_full(2, 8) {
            seconds.tick().await;
            for connection in &mut slow {
                connection.write_all(b" ").await?;
            }
            tenant.client = cluster.connect(&tenant.key).await?;
            tenant.probe(second).await?;
            Web::new(&cluster.address(), &tenant.key).get("/v1/rooms/r0").await?;
        }
        let is_open = |connection: &TcpStream| {
            connection.try_read(&mut [0]).is_err_and(|error| error.kind() == std::io::ErrorKind::WouldBlock)
        };
        ensure!(idle.last().into_iter().chain(&slow).all(is_open), "the client was served only after the others left");
        Ok(())
    }))
    .await
}

#[tokio::test]
async fn listing_that_skips_empty_shards_misses_no_room_after_changes_and_restarts() -> Result<()> {
    within(Box::pin(async {
        let mut cluster = Cluster::start(3, 16).await?;
        let large = Tenant::create(&cluster, "large", 200).await?;
        let small = Tenant::create(&cluster, "small", 0).await?;
        for number in 0..6 {
            assert_eq!(list(&small, "", 2).await?, names(0..number));
            small.create_room(number).await?;
        }
        small.client.delete_room(DeleteRoomRequest { name: "rooms/r0".into(), ..Default::default() }).await?;
        assert_eq!(list(&small, "", 0).await?, names(1..6));
        // The restarted hosts know the rooms only from their stores, and one voter stays away at first.
        cluster.kill_hosts(&[0, 1, 2])?;
        cluster.start_host(0)?;
        for host in [1, 2] {
            cluster.start_host(host)?;
            assert_eq!(eventually("a list", || list(&small, "", 0)).await?, names(1..6));
        }
        assert_eq!(list(&large, "", 7).await?, names(0..200));
        assert_eq!(list(&large, "r19", 0).await?, names((190..200).chain([19])));
        Ok(())
    }))
    .await
}

/// So many writes at once travel from the gateway to the host in bundles.
#[tokio::test]
async fn concurrent_writes_of_two_projects_keep_their_own_values_and_refusals() -> Result<()> {
    within(Box::pin(async {
        let cluster = Cluster::start(1, 4).await?;
        let tenants = [Tenant::create(&cluster, "one", 3).await?, Tenant::create(&cluster, "other", 4).await?];
        try_join_all((0..400_usize).map(async |number| {
            let (tenant, room) = (&tenants[number % 2], number / 2 % 5);
            let (name, value) = (format!("rooms/r{room}/state/k{}", number / 2), number.to_string());
            let put = PutEntryRequest { name: name.clone(), value: value.clone().into(), ..Default::default() };
            let put = tenant.client.put_entry(put).await;
            if room < tenant.rooms {
                put?;
                let found = tenant.client.get_entry(GetEntryRequest { name, ..Default::default() }).await?;
                assert_eq!(found.entry.unwrap_or_default().value, value);
            } else {
                assert_eq!(put.unwrap_err().reason, Some(ErrorReason::RoomNotFound));
            }
            anyhow::Ok(())
        }))
        .await
        .map(drop)
    }))
    .await
}

fn names(numbers: impl Iterator<Item = usize>) -> BTreeSet<String> {
    numbers.map(|number| format!("rooms/r{number}")).collect()
}

async fn list(tenant: &Tenant, name_prefix: &str, page_size: u32) -> Result<BTreeSet<String>> {
    let mut request = ListRoomsRequest { name_prefix: name_prefix.into(), page_size, ..Default::default() };
    let mut names = BTreeSet::new();
    loop {
        let page = tenant.client.list_rooms(request.clone()).await?;
        assert!(page.rooms.into_iter().all(|room| names.insert(room.name)), "a room is listed twice");
        if page.next_page_token.is_empty() {
            return Ok(names);
        }
        request.page_token = page.next_page_token;
    }
}
