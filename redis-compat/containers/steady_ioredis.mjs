// A client for stateful_set_test.py, with the defaults of ioredis.
import { createRequire } from 'node:module';
import { setTimeout } from 'node:timers/promises';

const { Redis } = createRequire(`${process.env.QUORATE_TEST_MODULES}/`)('ioredis');
const connection = new Redis(process.argv[2]).on('error', () => {});
let done = 0;
process.stdin.resume();
while (!process.stdin.readableEnded) {
  await connection.incr('ioredis').then(() => ++done, (error) => console.log(Date.now() / 1000, error.message));
  await setTimeout(5);
}
console.log(`${done}`);
connection.disconnect();
