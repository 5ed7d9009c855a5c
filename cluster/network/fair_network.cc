#include "cluster/network/fair_network.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "cluster/cluster.h"

namespace starling {

struct FairNetwork::Running {
  size_t open = 0;  // flows
  double seconds = 0;
  std::function<void()> done;
};

struct FairNetwork::Stream {
  std::shared_ptr<Running> job;
  std::vector<int> ports;
  double bytes = 0, since = 0;  // how many were left, and when
  double limit = 0, rate = 0;
  int64_t rates = 0;  // how many it has had; an end that was due at an earlier one does not count
  bool visited = false;  // These two are Share's.
  double possible = 0;
};

FairNetwork::FairNetwork(const ClusterSpec& cluster, int workers)
    : workers_(workers), half_duplex_(cluster.half_duplex()) {
  const int machines = (workers + cluster.workers_per_node() - 1) / cluster.workers_per_node();
  for (int port = 0; port < 2 * (workers + machines); ++port) {
    ports_.emplace_back().bytes_per_second =
        BytesPerSecond(port < 2 * workers ? cluster.node_gbps() : CardPayloadGbps(cluster));
  }
}

std::vector<int> FairNetwork::PortsOf(const Flow& flow) const {
  if (flow.way == Way::kInside) return {2 * flow.from, 2 * flow.to + 1};
  const int from = 2 * (workers_ + flow.from), to = 2 * (workers_ + flow.to);
  if (half_duplex_) return {from, to};
  if (flow.way == Way::kAcross) return {from, to + 1};
  return {from, from + 1, to, to + 1};
}

void FairNetwork::Start(Job job) {
  if (job.flows.empty()) return Later(job.seconds, std::move(job.done));
  const auto running =
      std::make_shared<Running>(Running{job.flows.size(), job.seconds, std::move(job.done)});
  for (const Flow& flow : job.flows) {
    // The flow goes both ways through a card that shares its rate between them.
    const double factor = flow.way == Way::kBothWays && half_duplex_ ? 2 : 1;
    const auto stream = std::make_shared<Stream>(
        Stream{running, PortsOf(flow), flow.bytes * factor, now_, flow.bytes_per_second * factor});
    for (const int port : stream->ports) {
      ports_[port].streams.push_back(stream);
      changed_.push_back(port);
    }
  }
}

void FairNetwork::End(const std::shared_ptr<Stream>& stream) {
  for (const int port : stream->ports) {
    auto& streams = ports_[port].streams;
    streams.erase(std::find(streams.begin(), streams.end(), stream));
    if (!streams.empty()) changed_.push_back(port);
  }
  Running& job = *stream->job;
  if (--job.open == 0) Later(job.seconds, std::move(job.done));
}

void FairNetwork::Later(double seconds, std::function<void()> done) {
  calls_.push_back({now_ + seconds, asked_++, std::move(done)});
  std::push_heap(calls_.begin(), calls_.end(), std::greater<>());
}

std::vector<std::shared_ptr<FairNetwork::Stream>> FairNetwork::Affected() {
  std::vector<std::shared_ptr<Stream>> streams;
  for (size_t next = 0; next < changed_.size();) {  // It grows meanwhile.
    Port& port = ports_[changed_[next++]];
    if (std::exchange(port.visited, true)) continue;
    port.spare = port.bytes_per_second;
    port.sharers = static_cast<int>(port.streams.size());
    for (const auto& stream : port.streams) {
      if (std::exchange(stream->visited, true)) continue;
      streams.push_back(stream);
      changed_.insert(changed_.end(), stream->ports.begin(), stream->ports.end());
    }
  }
  for (const int port : changed_) ports_[port].visited = false;
  for (const auto& stream : streams) stream->visited = false;
  changed_.clear();
  return streams;
}

// Progressive filling: the streams that can get least take that, and the others share the rest.
void FairNetwork::Share() {
  constexpr double kRounding = 1e-9;
  std::vector<std::shared_ptr<Stream>> open = Affected();
  while (!open.empty()) {
    double least = HUGE_VAL;
    for (const auto& stream : open) {
      stream->possible = stream->limit;
      for (const int port : stream->ports) {
        stream->possible = std::min(stream->possible, ports_[port].spare / ports_[port].sharers);
      }
      least = std::min(least, stream->possible);
    }
    const auto served = std::partition(open.begin(), open.end(), [&](const auto& stream) {
      return stream->possible > least * (1 + kRounding);
    });
    for (auto stream = served; stream != open.end(); ++stream) {
      for (const int port : (*stream)->ports) {
        ports_[port].spare -= least;
        --ports_[port].sharers;
      }
      SetRate(*stream, least);
    }
    open.erase(served, open.end());
  }
}

void FairNetwork::SetRate(const std::shared_ptr<Stream>& stream, double rate) {
  if (rate == stream->rate) return;
  stream->bytes = std::max(0.0, stream->bytes - stream->rate * (now_ - stream->since));
  stream->since = now_;
  stream->rate = rate;
  Later(stream->bytes / rate, [this, stream, rates = ++stream->rates] {
    if (stream->rates == rates) End(stream);
  });
}

void FairNetwork::Run() {
  while (!calls_.empty() || !changed_.empty()) {
    if (!changed_.empty() && (calls_.empty() || calls_.front().at > now_)) {
      Share();
      continue;
    }
    std::pop_heap(calls_.begin(), calls_.end(), std::greater<>());
    const Call call = std::move(calls_.back());
    calls_.pop_back();
    now_ = call.at;
    call.done();
  }
}

}  // namespace starling
