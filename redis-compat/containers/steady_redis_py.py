"""A client for stateful_set_test.py. It tries again after a broken connection, as redis-py does by itself since 6.0."""

import select
import sys
import time

import redis
import redis.backoff
import redis.retry

retry = redis.retry.Retry(redis.backoff.ConstantBackoff(0.05), 3)
connection = redis.Redis.from_url(sys.argv[1], retry=retry, retry_on_error=[redis.ConnectionError])
done = 0
while not select.select([sys.stdin], [], [], 0.005)[0]:
    try:
        connection.incr("redis-py")
        done += 1
    except redis.RedisError as error:
        print(time.time(), error)
print(done)
