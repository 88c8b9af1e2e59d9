# Loads for unmodified Sidekiq. Each prints its result as JSON.
#
#   sidekiq_load.rb rate JOBS PORT       adds jobs, then processes them, and prints both rates
#   sidekiq_load.rb steady HOST:PORT…    adds and processes jobs through the first node until its
#                                        input ends, and prints how many were added, lost or repeated

require "json"
require "sidekiq/cli"
require "sidekiq/launcher"

THREADS = 10
DRAIN_S = 60
COMPLETED = Queue.new

class Job
  include Sidekiq::Worker

  def perform(argument)
    COMPLETED << argument
  end
end

def now
  Process.clock_gettime(Process::CLOCK_MONOTONIC)
end

def per_second(jobs)
  start = now
  yield
  jobs / (now - start)
end

def connect(address)
  Sidekiq.redis = { url: "redis://#{address}/0", size: THREADS + 5 }
end

def start_workers
  Sidekiq::Launcher.new(Sidekiq.options.merge(queues: ["default"], concurrency: THREADS)).run
end

def rate(jobs, port)
  connect("127.0.0.1:#{port}")
  added = per_second(jobs) do
    Array.new(THREADS) { Thread.new { (jobs / THREADS).times { Job.perform_async("x" * 100) } } }.each(&:join)
  end
  processed = per_second(jobs) do
    start_workers
    (jobs / THREADS * THREADS).times { COMPLETED.pop }
  end
  { added:, processed: }
end

def add_jobs_until_input_ends(errors, waits)
  input = Thread.new { $stdin.read }
  added = 0
  while input.alive?
    start = now
    Job.perform_async(added)
    waits << (now - start)
    added += 1
  end
  added
rescue Redis::BaseError => e
  errors << e.message
  added
end

def steady(address)
  connect(address)
  errors = []
  Sidekiq.error_handlers.replace([->(error, _context) { errors << error.message }])
  start_workers
  puts "running"
  waits = []
  added = add_jobs_until_input_ends(errors, waits)
  deadline = now + DRAIN_S
  sleep 0.05 while COMPLETED.size < added && now < deadline
  runs = Array.new(COMPLETED.size) { COMPLETED.pop }
  { added:, lost: ((0...added).to_a - runs).size, repeated: runs.size - runs.uniq.size, errors:,
    longest_wait_s: waits.max }
end

$stdout.sync = true
Redis.silence_deprecations = true
Sidekiq.logger.level = Logger::FATAL
puts JSON.generate(ARGV.fetch(0) == "rate" ? rate(Integer(ARGV.fetch(1)), ARGV.fetch(2)) : steady(ARGV.fetch(1)))
exit!(0)
