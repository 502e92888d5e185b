"""Tests mailboxes, incoming mail and outgoing mail against a real gateway."""

import email
import email.policy
import smtplib
import socket
import unittest

import relay

from stage import OPERATOR, SMTP, STRANGER, TLS, Refused, Stage, conclave, letter, mailboxes, post, token, until

MAX_BYTES = 25 << 20
FRIEND = "Friend@far.test"


def letter_of(size):
    return (letter() + (b"a" * 900 + b"\r\n") * (size // 900))[: size - 2] + b"\r\n"


class Mailboxes(Stage):
    def test_mailbox_is_listed_by_pages_changed_moved_and_deleted(self):
        other = self.mailbox("other", "--annotation", "team=a")
        first = self.api("GET", "/mailboxes?pageSize=1")
        second = self.api("GET", f"/mailboxes?pageToken={first['nextPageToken']}")
        self.assertEqual([box["address"] for box in first["mailboxes"] + second["mailboxes"]], [self.inbox, other])
        with self.assertRaisesRegex(Refused, "SCOPE_MISSING"):
            mailboxes("update", self.room, other, "--move-to", "lab", credential=self.member(scope="admin"))
        mailboxes("update", self.room, other, "--move-to", "lab", "--public")
        moved = mailboxes("get", "lab", other)
        self.assertEqual((moved["queue"], moved["public"], moved["annotations"]), ("other", True, {"team": "a"}))
        with self.assertRaisesRegex(Refused, "RECORD_NOT_FOUND"):
            mailboxes("delete", self.room, other)
        mailboxes("delete", self.room, self.inbox)
        self.assertEqual((mailboxes("list", self.room), post(self.connect(), self.inbox)), ([], 550))

    def test_taken_foreign_reserved_and_malformed_addresses_are_refused(self):
        for address, saying in [
            (self.inbox.upper(), "RECORD_EXISTS"),
            ("a@far.test", "mail_domains"),
            ("a@shop.test", "mail_domains"),
            ("admin@rooms.test", "reserved"),
            ("a\r\nb@rooms.test", "NAME@DOMAIN"),
        ]:
            with self.assertRaisesRegex(Refused, saying):
                mailboxes("create", "lab", address, "--queue", "q")

    def test_mail_never_reaches_a_new_room_with_the_name_of_a_deleted_one(self):
        client = self.connect()
        self.assertEqual([client.mail(STRANGER)[0], client.rcpt(self.inbox)[0]], [250, 250])
        self.api("DELETE", "")
        self.api("POST", "", {})
        self.assertEqual([client.data(letter())[0], post(client, self.inbox)], [550, 550])
        self.assertEqual(self.api("GET", "/files")["files"], [])
        until(lambda: not mailboxes("list", self.room))


class Incoming(Stage):
    def test_mail_is_stored_whole_before_the_answer_and_starts_a_run(self):
        self.assertEqual(post(self.connect(), self.inbox.upper(), self.inbox), 250)
        [item] = self.take()
        fields = [item[name] for name in ("from", "to", "subject", "participant", "automatic")]
        self.assertEqual(fields, [STRANGER, self.inbox, "Grüße", None, False])
        stored = self.content(item)
        self.assertTrue(stored.startswith(f"Return-Path: <{STRANGER}>\r\nDelivered-To: {self.inbox}\r\n".encode()))
        self.assertTrue(stored.endswith(letter()))
        self.assertEqual([run["cause"] for run in self.api("GET", "/runs")["runs"]], ["mail"])

    def test_25_mib_pass_over_starttls_and_one_more_byte_does_not(self):
        client, largest = self.connect(self.member()), letter_of(MAX_BYTES)
        self.assertEqual(client.mail(STRANGER, [f"SIZE={MAX_BYTES + 1}"])[0], 552)
        self.assertEqual(post(client, self.inbox, content=b"X" + largest), 552)
        self.assertEqual(post(client, self.inbox, content=largest), 250)
        [item] = self.take()
        self.assertTrue(self.content(item).endswith(largest))

    def test_failed_commit_defers_the_mail_and_retries_serve_each_recipient_once(self):
        closed, client, content = self.mailbox("closed", "--public"), self.connect(), letter_of(600_000)
        self.api("POST", "/queues/closed", {})
        self.api("PATCH", "/queues/closed", {"settings": {"state": "STATE_CLOSED"}})
        self.assertEqual(post(client, closed, content=content), 452)
        self.assertEqual(self.api("GET", "/files")["files"] + self.api("GET", "/uploads")["uploads"], [])
        self.assertEqual([post(client, closed, self.inbox, content=content) for _ in range(2)], [450, 450])
        self.api("PATCH", "/queues/closed", {"settings": {"state": "STATE_ACTIVE"}})
        self.assertEqual(post(client, closed, self.inbox, content=content), 250)
        self.assertEqual([len(self.take()), len(self.take("closed"))], [1, 1])

    def test_private_mailbox_needs_a_valid_token_for_its_queue(self):
        private = self.mailbox("private")
        for password in (None, token("eve", "--room", "lab"), self.member(scope="queues.send=inbox")):
            self.assertEqual(post(self.connect(password), private), 550)
        self.assertRaises(smtplib.SMTPAuthenticationError, self.connect, "wrong")
        client = self.connect()
        self.assertEqual((client.has_extn("auth"), client.docmd("AUTH PLAIN")[0]), (False, 538))
        client.starttls(context=TLS)
        client.ehlo()
        client.user, client.password = "ignored", self.member("bob", "queues.send=private")
        client.auth("LOGIN", client.auth_login, initial_response_ok=False)
        self.assertEqual(post(client, private), 250)
        self.assertEqual([item["participant"] for item in self.take("private")], ["bob"])
        conclave("participants", "revoke", "bob", *OPERATOR)
        until(lambda: post(client, private) == 535)

    def test_loops_and_line_ends_are_refused_and_the_connection_goes_on(self):
        client = self.connect()
        for command, code in [(b"DATA", 503), (b"NONSENSE", 500), (b"MAIL FROM:<a\rb@far.test>", 501)]:
            client.send(command + b"\r\n")
            self.assertEqual(client.getreply()[0], code)
        for headers, code in [("A: a\rB: b", 550), (f"Delivered-To: {self.inbox}", 554), ("Received: by a", 554)]:
            self.assertEqual(post(client, self.inbox, content=letter(headers=f"{headers}\r\n" * 51)), code)
        self.assertEqual(post(client, self.inbox, sender="", content=letter()), 250)
        self.assertEqual([item["automatic"] for item in self.take()], [True])

    def test_starttls_forgets_all_plain_text(self):
        client = self.connect()
        client.send(b"STARTTLS\r\nHELO injected\r\n")
        self.assertEqual(client.getreply()[0], 220)
        client.sock, client.file = TLS.wrap_socket(client.sock, server_hostname=SMTP[0]), None
        self.assertEqual(client.mail(STRANGER)[0], 503)

    def test_silent_clients_of_one_address_do_not_shut_others_out(self):
        silent = [self.enterContext(socket.create_connection(SMTP, 60, ("127.0.0.2", 0))) for _ in range(101)]
        self.assertEqual(sorted(client.recv(3) for client in silent), [b"220"] * 100 + [b"421"])
        self.assertEqual(post(self.connect(), self.inbox), 250)


class Outgoing(Stage):
    def setUp(self):
        super().setUp()
        relay.accepted.clear()

    def test_mail_goes_to_the_relay_and_directly_to_own_mailboxes(self):
        self.assertEqual(post(self.connect(self.member()), FRIEND, self.inbox, sender=self.inbox), 250)
        [(commands, content)] = relay.accepted
        self.assertEqual(commands, [f"MAIL FROM:<{self.inbox}>", f"RCPT TO:<{FRIEND}>"])
        self.assertTrue(content.startswith(b"Received: from client.test") and content.endswith(letter(self.inbox)))
        self.assertEqual(len(self.take()), 1)

    def test_command_sends_a_mail_and_lists_the_result(self):
        words = ["send", self.room, self.inbox, "--to", FRIEND, "--subject", "Grüße", "--text", "schön\n.\nend"]
        sent = mailboxes(*words, credential=self.member())
        mail = email.message_from_bytes(relay.accepted[0][1], policy=email.policy.default)
        self.assertEqual((mail["Subject"], mail.get_content().splitlines()), ("Grüße", ["schön", ".", "end"]))
        [result] = mailboxes("sent", self.room, self.inbox)
        self.assertEqual((result["mail_id"], result["participant"], result["code"]), (sent["mail_id"], "ada", 250))

    def test_nothing_is_relayed_for_strangers_or_from_other_addresses(self):
        for password in (None, token("eve", "--room", "lab"), self.member(scope="queues.receive")):
            self.assertEqual(post(self.connect(password), FRIEND, sender=self.inbox), 550)
        member = self.connect(self.member())
        for sender, author in [(STRANGER, STRANGER), ("", self.inbox), (self.inbox, "boss@rooms.test")]:
            self.assertEqual(post(member, FRIEND, sender=sender, content=letter(author)), 550)
        self.assertEqual(post(member, "unknown@rooms.test", sender=self.inbox), 550)
        self.assertEqual(relay.accepted, [])

    def test_sender_learns_of_the_failures_of_the_relay(self):
        member = self.connect(self.member())
        for name, code in [("unknown", 554), ("later", 450), ("endless", 451)]:
            self.assertEqual(post(member, FRIEND, f"{name}@far.test", self.inbox, sender=self.inbox), code)
        self.assertEqual(relay.accepted + self.api("GET", "/files")["files"], [])

    def test_endless_answers_and_floods_are_stopped(self):
        member, answer = self.connect(self.member()), letter(self.inbox, "In-Reply-To: <1@far.test>\r\n")
        # The counts can start again once, at a full hour.
        self.assertIn(554, (post(member, self.inbox, sender=self.inbox, content=answer) for _ in range(121)))
        self.assertGreaterEqual(len(self.take()), 60)
        many = [f"{number}@far.test" for number in range(60)]
        self.assertIn(450, (post(member, *many, sender=self.inbox) for _ in range(3)))


if __name__ == "__main__":
    relay.start()
    unittest.main()
