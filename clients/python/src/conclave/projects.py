"""Deletes projects, and restores them from the trash."""

import asyncio

from google.protobuf.field_mask_pb2 import FieldMask

from conclave import v1
from conclave._generated.raw import Raw

POLL_SECONDS = 0.25


class Projects:
    """Every call needs an operator's credential."""

    def __init__(self, raw: Raw) -> None:
        self._raw = raw

    async def delete(self, project: str) -> v1.DeletedProject | None:
        """Moves a project to the trash, and waits until its name is free. Returns its entry, if it has one."""
        response = await self._raw.delete_project(v1.DeleteProjectRequest(name=_name(project)))
        await self._wait_for_workers(_name(project))
        return response.deleted_project if response.HasField("deleted_project") else None

    async def deleted(self) -> list[v1.DeletedProject]:
        """Returns the projects in the trash, the newest deletion first."""
        return [*(await self._raw.list_deleted_projects(v1.ListDeletedProjectsRequest())).deleted_projects]

    async def restore(self, project: str, *, id: str = "", with_keys: bool = False) -> None:
        """Brings back the newest deletion, or that with `id`, and waits until the project works."""
        await self._raw.restore_project(v1.RestoreProjectRequest(name=_name(project), id=id, with_keys=with_keys))
        await self._wait_for_workers(_name(project))

    async def purge(self, project: str, *, id: str = "") -> None:
        """Erases all deletions of a project for good, or that with `id`."""
        await self._raw.purge_project(v1.PurgeProjectRequest(name=_name(project), id=id))

    async def lock_deletion(self, project: str) -> None:
        """Makes `delete` raise `DeletionLocked`."""
        await self._update(project, v1.ProjectSettings(locked=True))

    async def unlock_deletion(self, project: str) -> None:
        await self._update(project, v1.ProjectSettings(locked=False))

    async def _update(self, project: str, settings: v1.ProjectSettings) -> None:
        mask = FieldMask(paths=["locked"])
        await self._raw.update_project(
            v1.UpdateProjectRequest(name=_name(project), settings=settings, update_mask=mask)
        )

    async def _wait_for_workers(self, name: str) -> None:
        while True:
            projects = (await self._raw.list_projects(v1.ListProjectsRequest())).projects
            if not any(one.name == name and (one.deleting or one.restoring) for one in projects):
                return
            await asyncio.sleep(POLL_SECONDS)


def _name(project: str) -> str:
    return f"projects/{project.removeprefix('projects/')}"
