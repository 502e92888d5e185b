"""Receives mail over SMTP, and answers it through the relay."""

import asyncio
import json
import smtplib

from feature import Queued, eventually
from project import Unavailable

from conclave import v1

STRANGER = "ada@far.test"


class Mail(Queued):
    #: A mailbox may write to 1,000 recipients an hour.
    interval = 10.0
    fewest, most = 5, 8

    async def prepare(self) -> None:
        await super().prepare()
        self._address = f"{self.project.name}@rooms.test"
        request = v1.CreateMailboxRequest(parent=self.room.path, address=self._address, queue=self.name, public=True)
        self._mailbox = (await self.raw.create_mailbox(request)).mailbox.name

    async def write(self, number: int, value: str) -> None:
        await asyncio.to_thread(self._submit, value)
        await self.raw.send_mail(v1.SendMailRequest(name=self._mailbox, recipients=[STRANGER], text=value))
        relayed = any(value.encode() in content for _, content in reversed(self.deployment.relay.mails))
        assert relayed, f"the relay lacks the answer to {value!r}"

    def value_of(self, body: bytes) -> str:
        return str(json.loads(body)["text"]).strip()

    async def delete(self, number: int, value: str) -> None:
        """The item takes its file along."""
        path = json.loads(self.items[value].content.body)["file"]
        assert value.encode() in await self.room.files.read(path), f"{path} is damaged"
        await super().delete(number, value)

        async def is_gone() -> bool:
            return not [file async for file in self.room.files.list(path)]

        await eventually(f"the deletion of {path}", is_gone)

    def _submit(self, value: str) -> None:
        try:
            with smtplib.SMTP(self.deployment.smtp[self.project.gateway.address], 0, "far.test", 60) as smtp:
                smtp.sendmail(STRANGER, [self._address], f"From: {STRANGER}\r\nSubject: Hello\r\n\r\n{value}\r\n")
        except smtplib.SMTPException as error:
            codes = [error.smtp_code] if isinstance(error, smtplib.SMTPResponseException) else []
            if isinstance(error, smtplib.SMTPRecipientsRefused):
                codes = [code for code, _ in error.recipients.values()]
            if any(code >= 500 for code in codes):
                raise
            raise Unavailable(str(error)) from error
