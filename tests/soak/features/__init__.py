"""Lists the features, each of which has a module."""

from collections.abc import Callable

from deployment import HAS_ENGINE, Deployment
from feature import Feature
from project import Project

from .archives import Archives
from .calls import Calls
from .commits import Commits
from .containers import Containers
from .databases import Databases
from .documents import Documents
from .editors import Editors
from .files import Files
from .incoming_webhooks import IncomingWebhooks
from .jobs import Jobs
from .mail import Mail
from .memories import Memories
from .mesh import Mesh
from .meshagent import MeshAgent
from .messages import Messages
from .models import Models
from .objects import Objects
from .parc import Parc
from .presence import Presence
from .queues import Queues
from .room_keys import RoomKeys
from .rooms import Rooms
from .routes import Routes
from .schedules import Schedules
from .secrets import Secrets
from .services import Services
from .state import State
from .streams import Streams
from .tables import Tables
from .trash import Trash
from .usage import Usage
from .waits import Waits
from .webhooks import Webhooks

FEATURES: list[Callable[[Project, Deployment], Feature]] = [
    Archives,
    Calls,
    Commits,
    Databases,
    Documents,
    Editors,
    Files,
    IncomingWebhooks,
    Jobs,
    Mail,
    Memories,
    Mesh,
    MeshAgent,
    Messages,
    Models,
    Objects,
    Parc,
    Presence,
    Queues,
    RoomKeys,
    Rooms,
    Routes,
    Schedules,
    Secrets,
    State,
    Streams,
    Tables,
    Trash,
    Usage,
    Waits,
    Webhooks,
    *([Containers, Services] if HAS_ENGINE else []),
]
