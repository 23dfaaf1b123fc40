"""A job replaces a group of cached pages. Each group must be whole, and not older than the last accepted job."""

import redis
from django.conf import settings
from django.core.cache import cache
from django_redis.exceptions import ConnectionInterrupted
from producer import URL, produce, report

settings.configure(CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": URL}})
PAGES = [f"page:{i}" for i in range(6)]
stored = [-1]


def job(number):
    pages = cache.get_many(PAGES)
    (version,) = {pages.get(name, -1) for name in PAGES}
    assert version >= stored[-1], (pages, stored[-1])
    drafts = [f"draft:{number}:{i}" for i in range(3)]
    cache.set_many(dict.fromkeys(PAGES + drafts, number), timeout=3600)
    stored.append(number)
    assert cache.delete_many(drafts) == len(drafts) and cache.ttl(PAGES[0]) > 0
    report("done", number)


produce(job, (redis.RedisError, ConnectionInterrupted))
