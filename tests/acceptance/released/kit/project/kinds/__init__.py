"""One module for each kind of data.

- `write` stores the data with the release, and names its readings. It returns notes for `use`.
- `use` works with the data an hour later, and yields problems.
"""

from . import (
    credentials,
    databases,
    files,
    imports,
    incoming_webhooks,
    jobs,
    mail,
    memories,
    meshagent,
    narrow_access,
    parc,
    room,
    rotated_webhooks,
    routes,
    runs,
    schedules,
    services,
    streams,
    tables,
    usage,
    webhooks,
)

# In the order of writing.
KINDS = {
    "room and history": room,
    "files and signed links": files,
    "jobs and pools": jobs,
    "streams": streams,
    "databases": databases,
    "tables": tables,
    "memories": memories,
    "schedules": schedules,
    "outgoing webhooks": webhooks,
    "webhooks with two secrets": rotated_webhooks,
    "incoming webhooks": incoming_webhooks,
    "mail": mail,
    "routes": routes,
    "services": services,
    "runs": runs,
    "imports": imports,
    "parc": parc,
    "MeshAgent and schemas": meshagent,
    "credentials": credentials,
    "narrow keys and revocations within rooms": narrow_access,
    "quotas, usage and audit": usage,
}
