"""Decides whether a resource has levelled off. README.md gives the reasons for the tolerances."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from statistics import fmean, median

#: The share of the time without faults that is not judged.
WARM_UP_SHARE = 0.3
#: Sessions and the stored results for retries pile up for ten minutes.
MIN_WARM_UP_SECONDS = 660


@dataclass(frozen=True)
class Resource:
    name: str
    #: The allowed growth is the larger of this share and `amount`.
    share: float
    amount: float
    #: If set, any growth up to this size is allowed, and none beyond.
    limit: float | None = None
    average: Callable[[Sequence[float]], float] = fmean


MEMORY = Resource("memory, MiB", 0.05, 2, average=median)
OPEN_FILES = Resource("open files", 0.05, 4)
CACHE = Resource("cache, MiB", 0, 0, limit=192)
DISK = Resource("disk, MiB", 0.10, 16)
#: A store gains files until a compaction merges them, so only its lowest values tell what it keeps.
STORE_FILES = replace(OPEN_FILES, name="open files, lowest", average=min)
STORE_DISK = replace(DISK, name="disk, MiB, lowest", average=min)
#: The lowest values would miss compactions that fall ever further behind.
STORE_PEAK_FILES = Resource("open files, highest", 0, 0, limit=300, average=max)
STORE_PEAK_DISK = Resource("disk, MiB, highest", 0, 0, limit=512, average=max)
#: Each resource that is judged a second time, by its peaks.
PEAKS = {STORE_FILES: STORE_PEAK_FILES, STORE_DISK: STORE_PEAK_DISK}


@dataclass(frozen=True)
class Level:
    """The averages of two consecutive periods of equal length."""

    resource: Resource
    earlier: float
    later: float

    @classmethod
    def of(cls, resource: Resource, samples: Sequence[float]) -> Level:
        """Takes at least two samples, from the time without faults and at equal intervals."""
        judged = samples[int(len(samples) * WARM_UP_SHARE) :]
        half = len(judged) // 2
        return cls(resource, resource.average(judged[:half]), resource.average(judged[-half:]))

    @property
    def allowed_growth(self) -> float:
        if self.resource.limit is not None:
            return self.resource.limit - self.earlier
        return max(self.earlier * self.resource.share, self.resource.amount)

    @property
    def is_growing(self) -> bool:
        return self.later - self.earlier > self.allowed_growth
