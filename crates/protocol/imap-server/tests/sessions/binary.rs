//! Decoding of large parts (RFC 3516).

use testkit::transcript::Peer;

use crate::support::{Server, append, is_ok, tagged};

/// Returns text of this many bytes in which every 8-byte group is unique.
fn text(bytes: usize) -> String {
    (0..bytes / 8).map(|number| format!("{number:07} ")).collect()
}

/// Returns a message with that text in quoted-printable, with every eighth byte escaped.
fn encoded(text: &str) -> String {
    let lines = text.replace(' ', "=20").replace("00=20", "00=20=\r\n");
    format!("Content-Transfer-Encoding: quoted-printable\r\n\r\n{lines}")
}

async fn fetched(peer: &mut Peer, item: &str) -> String {
    let mut reply = peer.command("f", &format!("FETCH 1 {item}")).await;
    assert!(is_ok(&reply), "{item}: {:?}", reply.last());
    reply.swap_remove(0)
}

/// RFC 3516 §4.2: a part of many chunks is sent whole, and its size is exact.
#[tokio::test(start_paused = true)]
async fn long_parts_are_decoded() {
    let server = Server::local();
    let mut peer = server.selected().await;
    let text = text(800_000);
    assert!(is_ok(&append(&mut peer, &encoded(&text)).await));
    assert_eq!(
        fetched(&mut peer, "(BINARY.SIZE[1] BINARY.PEEK[1])").await,
        format!("* 1 FETCH (BINARY.SIZE[1] 800000 BINARY[1] {{800000}}\\r\\n{text})")
    );
}

/// The second pass over a long part is planned, and then skipped.
#[tokio::test(start_paused = true)]
async fn sections_after_a_long_part_get_their_own_content() {
    let server = Server::local();
    let mut peer = server.selected().await;
    let text = text(800_000);
    assert!(is_ok(&append(&mut peer, &encoded(&text)).await));
    assert_eq!(
        fetched(&mut peer, "(BINARY.PEEK[1] BINARY.PEEK[1]<8.7>)").await,
        format!("* 1 FETCH (BINARY[1] {{800000}}\\r\\n{text} BINARY[1]<8> {{7}}\\r\\n0000001)")
    );
}

/// The size is that of the whole part, also if decoding resumes within it and the slice ends long before it.
#[tokio::test(start_paused = true)]
async fn size_beside_a_slice_is_that_of_the_part() {
    let server = Server::local();
    let text = text(800_000);
    assert!(is_ok(&append(&mut server.logged_in().await, &encoded(&text)).await));
    for length in [10, 300_000] {
        let mut peer = server.selected().await;
        fetched(&mut peer, "BINARY.PEEK[1]<99990.10>").await;
        let end = 100_000 + length;
        let slice = &text[100_000..end];
        assert_eq!(
            fetched(
                &mut peer,
                &format!("(BINARY.PEEK[1]<100000.{length}> BINARY.SIZE[1] BODY.PEEK[1]<0.7>)")
            )
            .await,
            format!(
                "* 1 FETCH (BINARY.SIZE[1] 800000 BINARY[1]<100000> {{{length}}}\\r\\n{slice} BODY[1]<0> {{7}}\\r\\n0000000)"
            )
        );
        assert_eq!(
            fetched(&mut peer, &format!("(BINARY.SIZE[1] BINARY.PEEK[1]<{end}.7>)")).await,
            format!("* 1 FETCH (BINARY.SIZE[1] 800000 BINARY[1]<{end}> {{7}}\\r\\n{})", &text[end..end + 7])
        );
    }
}

/// The bodies have the same range in their messages.
#[tokio::test(start_paused = true)]
async fn remembered_size_is_that_of_its_own_message() {
    let server = Server::local();
    let mut peer = server.selected().await;
    for text in ["a b", "abcde"] {
        assert!(is_ok(&append(&mut peer, &encoded(text)).await));
    }
    for (number, size) in [(1, 3), (1, 3), (2, 5), (2, 5), (1, 3)] {
        let reply = peer.command("f", &format!("FETCH {number} BINARY.SIZE[1]")).await;
        assert_eq!(reply[0], format!("* {number} FETCH (BINARY.SIZE[1] {size})"));
    }
}

/// docs/internals/client-expectations.md, 3: slices come in any order, the last is truncated, and those past the end are empty.
#[tokio::test(start_paused = true)]
async fn slices_are_cut_from_the_decoded_part() {
    let server = Server::local();
    let mut peer = server.selected().await;
    let text = text(800_000);
    append(&mut peer, &encoded(&text)).await;
    let lengths = [(0, 300_000), (300_000, 300_000), (600_000, 300_000), (100_001, 10), (799_999, 5)];
    for (origin, length) in lengths {
        let slice = &text[origin..text.len().min(origin + length)];
        assert_eq!(
            fetched(&mut peer, &format!("BINARY.PEEK[1]<{origin}.{length}>")).await,
            format!("* 1 FETCH (BINARY[1]<{origin}> {{{}}}\\r\\n{slice})", slice.len())
        );
    }
    assert_eq!(
        fetched(&mut peer, "BINARY.PEEK[1]<800000.300000>").await,
        "* 1 FETCH (BINARY[1]<800000> \"\")"
    );
}

/// Each slice may require reading the part from its start.
#[tokio::test(start_paused = true)]
async fn slices_of_one_command_are_limited() {
    let server = Server::local();
    let mut peer = server.selected().await;
    append(&mut peer, &encoded(&text(80))).await;
    let slices = |count: usize| {
        let items: Vec<String> = (0..count).map(|at| format!("BINARY.PEEK[1]<{at}.1>")).collect();
        format!("FETCH 1 ({})", items.join(" "))
    };
    assert!(is_ok(&peer.command("a", &slices(16)).await));
    let refused = peer.command("b", &slices(17)).await;
    assert!(tagged(&refused).starts_with("b NO [LIMIT]"), "{refused:?}");
}

#[tokio::test(start_paused = true)]
async fn slice_of_the_stored_message_does_not_resume_the_part_with_the_same_range() {
    let server = Server::local();
    let mut peer = server.selected().await;
    let message = encoded("a b");
    assert!(is_ok(&append(&mut peer, &message).await));
    let start = message.len() - "a=20b".len();
    for _ in 0..2 {
        assert_eq!(
            fetched(&mut peer, &format!("BINARY.PEEK[]<{start}.5>")).await,
            format!("* 1 FETCH (BINARY[]<{start}> {{5}}\\r\\na=20b)")
        );
        assert_eq!(fetched(&mut peer, "BINARY.PEEK[1]<0.5>").await, "* 1 FETCH (BINARY[1]<0> {3}\\r\\na b)");
    }
}
