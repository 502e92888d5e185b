"""A scripted model behind the APIs of OpenAI and Gemini. It knows only what the editor sends it."""

import json
import uuid
from http.server import BaseHTTPRequestHandler
from typing import Any


class Script:
    """An agent that claims a task only when `wait` tells it of one, and waits again after each."""

    def __init__(self, first_claims):
        # A barrier, which keeps the faster editor from finishing all tasks alone.
        self.first_claims = first_claims
        self.calls, self.errors, self.after, self.name = [], [], 0, None
        # The names of all tools that the editor has offered through Chat Completions.
        self.offered = set()

    def next_call(self, output):
        """Returns the next tool and its arguments, given the output of the last call."""
        answer = answer_in(output)
        if self.calls and not answer.get("ok"):
            self.errors.append(f"{self.calls[-1]}: {output}")
        tool, arguments = self.decide(self.calls[-1] if self.calls else None, answer)
        self.calls.append(tool)
        return f"meshcode_{tool}", arguments

    def decide(self, last, answer):
        if last is None:
            return "whoami", {}
        self.name, self.after = answer.get("agent", self.name), answer.get("after", self.after)
        if last == "wait" and answer.get("open_tasks"):
            return "claim_task", {}
        if last == "claim_task" and "task" in answer:
            if "done" not in self.calls:
                self.first_claims.wait()
            return "done", {"task": answer["task"]["id"], "report": f"{self.name} finished {answer['task']['title']}"}
        return "wait", {"after": self.after}


def answer_in(output):
    """Finds a tool's answer inside the text and JSON in which an editor has wrapped it."""
    if isinstance(output, str):
        try:
            return answer_in(json.JSONDecoder().raw_decode(output, output.index("{"))[0])
        except ValueError:
            return {}
    if isinstance(output, dict):
        return output if "ok" in output else answer_in(list(output.values()))
    return next(filter(None, map(answer_in, output)), {}) if isinstance(output, list) else {}


def openai_events(script, request):
    """Answers a request of the Responses API."""
    offered = {}
    for holder in [request, *request["input"]]:
        for tool in holder.get("tools") or []:
            offered |= {inner["name"]: {"namespace": tool["name"]} for inner in tool.get("tools", [])}
    item = {
        "type": "message",
        "role": "assistant",
        "content": [{"type": "output_text", "text": "I have no team tools."}],
    }
    if "meshcode_wait" in offered:
        outputs = [item["output"] for item in request["input"] if item.get("type") == "function_call_output"]
        name, arguments = script.next_call(outputs[-1:])
        item = {"type": "function_call", "call_id": uuid.uuid4().hex, "name": name, "arguments": json.dumps(arguments)}
        item |= offered[name]
    response = {"id": uuid.uuid4().hex}
    return [
        {"type": "response.created", "response": response},
        {"type": "response.output_item.done", "item": item},
        {"type": "response.completed", "response": response},
    ]


def chat_chunks(script: Script, request: dict[str, Any]) -> list[dict[str, Any]]:
    """Answers a request of Chat Completions. Requests without the team's tools are the editor's own questions."""
    offered = [tool["function"]["name"] for tool in request.get("tools", [])]
    script.offered.update(offered)
    delta, reason = {"content": "I have no team tools."}, "stop"
    if any(name.endswith("meshcode_wait") for name in offered):
        outputs = [message["content"] for message in request["messages"] if message["role"] == "tool"]
        tool, arguments = script.next_call(outputs[-1:])
        function = {"name": next(name for name in offered if name.endswith(tool)), "arguments": json.dumps(arguments)}
        call = {"index": 0, "id": uuid.uuid4().hex, "type": "function", "function": function}
        delta, reason = {"tool_calls": [call]}, "tool_calls"
    choices = [{"delta": {"role": "assistant"} | delta}, {"delta": {}, "finish_reason": reason}]
    return [{"id": "scripted", "model": request["model"], "choices": [{"index": 0} | choice]} for choice in choices]


def gemini_answer(script, request):
    """Answers a request for `generateContent`. Requests without tools are the editor's own questions."""
    offered = [tool["name"] for group in request.get("tools", []) for tool in group.get("functionDeclarations", [])]
    part = {"text": "{}"}
    if any(name.endswith("meshcode_wait") for name in offered):
        parts = [part for content in request["contents"] for part in content["parts"]]
        tool, arguments = script.next_call(
            [part["functionResponse"] for part in parts if "functionResponse" in part][-1:]
        )
        part = {"functionCall": {"name": next(name for name in offered if name.endswith(tool)), "args": arguments}}
    return {"candidates": [{"content": {"role": "model", "parts": [part]}, "finishReason": "STOP"}]}


def handler(script):
    class Model(BaseHTTPRequestHandler):
        def do_POST(self):
            request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            if self.path.endswith("/responses"):
                self.stream(openai_events(script, request))
            elif self.path.endswith("/chat/completions"):
                self.stream(chat_chunks(script, request))
            elif ":streamGenerateContent" in self.path:
                self.stream([gemini_answer(script, request)])
            else:
                self.reply("application/json", json.dumps(gemini_answer(script, {})))

        def stream(self, events):
            self.reply("text/event-stream", "".join(f"data: {json.dumps(event)}\n\n" for event in events))

        def reply(self, content_type, text):
            self.send_response(200)
            self.send_header("Content-Type", content_type)
            self.end_headers()
            self.wfile.write(text.encode())

        def log_message(self, *_):
            pass

    return Model
