"""Mail as people and scripts write it arrives readable, and sending can be repeated."""

import base64
import email
import json
import smtplib
from email.message import EmailMessage

import pytest
from harness import Tenant

NEEDS_RELAY = True
STRANGER = "ada@far.test"


@pytest.fixture
def relay(platform):
    platform.relay.mails.clear()
    return platform.relay


def mails(tenant, queue="jobs"):
    return [json.loads(item["body"]) for item in tenant.take(queue)]


def send(tenant, box, *to, key="", **mail):
    headers = {"idempotency_key": key} if key else {}
    return tenant.fetch(tenant.key, f"POST rooms/lab/mailboxes/{box}:send", {"recipients": to, **mail}, **headers)


def test_subjects_in_all_usual_charsets_are_readable(tenant):
    box = tenant.mailbox()
    words = {
        "ISO-2022-JP": "請求書",
        "Shift_JIS": "請求書",
        "GB2312": "发票",
        "Big5": "發票",
        "EUC-KR": "청구서",
        "ks_c_5601-1987": "청구서",
    }
    subjects = [
        b"=?%s?B?%s?=" % (charset.encode(), base64.b64encode(word.encode(charset))) for charset, word in words.items()
    ]
    for subject in [*subjects, "Grüße".encode(), "Grüße".encode("latin-1")]:
        tenant.mail(STRANGER, [box], b"Subject: %s\r\n\r\n" % subject)
    assert [mail["subject"] for mail in mails(tenant)] == [*words.values(), "Grüße", "Grüße"]


def test_quoted_and_international_senders_reach_a_tagged_address_and_get_an_answer(platform, tenant, relay):
    box = tenant.mailbox()
    tagged = box.replace("@", "+Ticket=42@")
    for sender in ['"front desk"@far.test', "jörg@bücher.test"]:
        tenant.mail(sender, [tagged], b"Subject: a\r\n\r\n")
        assert [(mail["return_path"], mail["to"], mail["recipient"]) for mail in mails(tenant)] == [
            (sender, box, tagged)
        ]
        assert send(tenant, box, sender)[0] == 200
        assert f"RCPT TO:<{sender}>" in relay.mails.pop()[0]
    other = Tenant(platform)
    assert (
        other.status(other.key, "POST rooms/lab/mailboxes", {"address": box.replace("@", "+42@"), "queue": "q"}) == 400
    )


def test_item_has_the_text_and_the_unchanged_attachments_of_a_mail_with_bare_line_ends(tenant):
    letter, text = EmailMessage(), "Grüße\n.\n..dots\nMAIL FROM:<boss@far.test>\n"
    letter["Reply-To"] = "Desk <desk@far.test>"
    letter.set_content(text)
    files = {
        "../ä.csv": "ä;b\r\n".encode("latin-1"),
        **{f"{number}.pdf": bytes(range(256)) * 800 for number in range(4)},
    }
    for name, content in files.items():
        letter.add_attachment(content, *(("text", "csv") if "csv" in name else ("application", "pdf")), filename=name)
    tenant.mail(STRANGER, [tenant.mailbox(saveAttachments=True), tenant.mailbox("plain")], letter.as_bytes())
    saved, plain = mails(tenant)
    assert (saved["text"], saved["reply_to"], saved["truncated"]) == (text, "desk@far.test", False)
    assert {
        part["name"]: tenant.fetch(tenant.key, f"GET rooms/lab/files/{part['file']}")[1]
        for part in saved["attachments"]
    } == files
    assert plain["attachments"][0] == {"name": "../ä.csv", "content_type": "text/csv", "size": 5, "file": None}


def test_repeated_sending_gives_each_recipient_one_copy(tenant, relay):
    box, closed = tenant.mailbox(), tenant.mailbox("closed", queue="closed")
    assert send(tenant, box, STRANGER, key="invoice") == send(tenant, box, STRANGER, key="invoice")
    tenant("POST rooms/lab/queues/closed", {"settings": {"state": "STATE_CLOSED"}})
    for key in ["", "", "named", "named"]:
        assert b"only some recipients" in send(tenant, box, STRANGER, box, closed, key=key)[1]
    tenant("PATCH rooms/lab/queues/closed", {"settings": {"state": "STATE_ACTIVE"}})
    assert [send(tenant, box, STRANGER, box, closed, key=key)[0] for key in ("", "named")] == [200, 200]
    assert [len(relay.mails), len(mails(tenant)), len(mails(tenant, "closed"))] == [3, 2, 2]


def test_refused_login_defers_mail_and_failed_attempts_use_up_no_limit(platform, tenant, relay, monkeypatch):
    box, many = tenant.mailbox(), [f"{number}@far.test" for number in range(20)]
    with monkeypatch.context() as patch:
        patch.setitem(relay.replies, "EHLO", "550 5.7.1 this account is locked")
        assert all(b"MAIL_DEFERRED" in send(tenant, box, *many, inReplyTo="1@far.test")[1] for _ in range(61))
    assert "this account is locked" in platform.gateway.log()
    assert send(tenant, box, *many, inReplyTo="1@far.test")[0] == 200


def test_submitted_mail_gets_an_id_and_a_date_and_loses_its_bcc(platform, tenant, relay):
    box, other = tenant.mailbox(), Tenant(platform)
    tenant.mail(box, [STRANGER, other.mailbox()], f"From: {box}\r\nBcc: hidden@far.test\r\n\r\n".encode(), tenant.key)
    [(commands, relayed)] = relay.mails
    assert commands[0] == "EHLO rooms.test"
    for content in relayed, other.fetch(other.key, f"GET rooms/lab/files/{mails(other)[0]['file']}")[1]:
        assert email.message_from_bytes(content).keys()[-4:] == ["Received", "Date", "Message-ID", "From"]


def test_refusals_and_the_rate_apply_over_smtp(tenant):
    box = tenant.mailbox()
    letter = f"From: {box}\r\n\r\n".encode()
    with pytest.raises(smtplib.SMTPSenderRefused):
        tenant.mail(box, [STRANGER], letter, tenant.token("state"))
    [event] = tenant.operate("audit --kind refusal")
    assert (event["method"], event["participant"], event["address"]) == ("mail", "ada", "127.0.0.1")
    tenant.limit("--requests-per-second 1")
    with pytest.raises(smtplib.SMTPDataError, match="450.*requests_per_second"):
        [tenant.mail(box, [STRANGER], letter, tenant.key) for _ in range(50)]


def test_relay_that_limits_recipients_gets_the_mail_in_groups(tenant, relay, monkeypatch):
    monkeypatch.setattr(relay, "max_recipients", 2)
    recipients = [f"{number}@far.test" for number in range(5)]
    tenant(f"POST rooms/lab/mailboxes/{tenant.mailbox()}:send", {"recipients": recipients})
    assert [line[9:-1] for commands, _ in relay.mails for line in commands if "RCPT" in line] == recipients


def test_loop_of_one_recipient_does_not_bounce_the_mail_of_another(platform, tenant):
    looping = Tenant(platform).mailbox()
    letter = f"Delivered-To: {looping}\r\nAuto-Submitted: No (human)\r\n\r\n".encode()
    tenant.mail("ada@far.test", [looping, tenant.mailbox()], letter)
    assert [mail["automatic"] for mail in mails(tenant)] == [False]
