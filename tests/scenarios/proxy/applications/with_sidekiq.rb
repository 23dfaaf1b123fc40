require 'sidekiq'

Redis.silence_deprecations = true # those of Sidekiq's own calls
$stdout.sync = true

class Job
  include Sidekiq::Worker

  def perform(number)
    $stdout.write("\ndone #{number}\n")
  end
end

if $PROGRAM_NAME == __FILE__
  $stdin.each_line do |line|
    Job.set(queue: %w[default mail images][line.to_i % 3]).perform_async(line.to_i)
    $stdout.write("\naccepted #{line}")
  rescue Redis::BaseError => e
    $stdout.write("\nfailed #{line.to_i}: #{e}\n")
  end
end
