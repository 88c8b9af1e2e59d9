# Adds jobs with unmodified Sidekiq, then processes them, and prints both rates as JSON.
#
#   sidekiq_load.rb rate JOBS PORT

require "json"
require "sidekiq/cli"
require "sidekiq/launcher"

JOBS = Integer(ARGV.fetch(1))
THREADS = 10
COMPLETED = Queue.new

class Job
  include Sidekiq::Worker

  def perform(_text)
    COMPLETED << true
  end
end

def per_second
  start = Process.clock_gettime(Process::CLOCK_MONOTONIC)
  yield
  JOBS / (Process.clock_gettime(Process::CLOCK_MONOTONIC) - start)
end

Redis.silence_deprecations = true
Sidekiq.logger.level = Logger::FATAL
Sidekiq.redis = { url: "redis://127.0.0.1:#{ARGV.fetch(2)}/0", size: THREADS + 5 }
added = per_second do
  Array.new(THREADS) { Thread.new { (JOBS / THREADS).times { Job.perform_async("x" * 100) } } }.each(&:join)
end
processed = per_second do
  Sidekiq::Launcher.new(Sidekiq.options.merge(queues: ["default"], concurrency: THREADS)).run
  (JOBS / THREADS * THREADS).times { COMPLETED.pop }
end
puts JSON.generate(added:, processed:)
$stdout.flush
exit!(0)
