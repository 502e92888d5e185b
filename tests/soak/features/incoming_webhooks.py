"""Posts events to an incoming webhook."""

import json

from feature import Queued

from conclave import v1


class IncomingWebhooks(Queued):
    async def prepare(self) -> None:
        await super().prepare()
        settings = v1.IncomingWebhookSettings(queue=self.name, sender="SENDER_BEARER")
        request = v1.CreateIncomingWebhookRequest(name=f"{self.room.path}/incomingWebhooks/in", settings=settings)
        self._created = await self.raw.create_incoming_webhook(request)

    async def write(self, number: int, value: str) -> None:
        path, secret = self._created.incoming_webhook.path, self._created.secret
        await self.project.fetch(f"POST {path}", {"value": value}, secret, idempotency_key=str(number))

    def value_of(self, body: bytes) -> str:
        return str(json.loads(body)["value"])
