#include "tools/referee/graphs.h"

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <mutex>
#include <vector>

#include "tools/referee/streams.h"

namespace referee {
namespace {

// A capture, its graph and the executable graph have the same number, which begins at 1.
std::atomic<int64_t> captures{0};
std::atomic<bool> is_under_way{false};
std::mutex nodes_mutex;

std::vector<GraphNode>& NodesOf(int64_t graph) {
  static auto* const nodes = new std::map<int64_t, std::vector<GraphNode>>;
  return (*nodes)[graph];
}

std::vector<GraphNode> CopyOfNodes(int64_t graph) {
  const std::lock_guard<std::mutex> lock(nodes_mutex);
  return NodesOf(graph);
}

}  // namespace

bool IsAnyCapturing() { return is_under_way; }

bool IsCapturing(void* stream_or_event) {
  return is_under_way && Streams::Get().Of(stream_or_event).capture == captures;
}

void RunOrCapture(void* stream, const GraphNode& node) {
  if (!IsCapturing(stream)) return node(stream);
  const std::lock_guard<std::mutex> lock(nodes_mutex);
  NodesOf(captures).push_back(node);
}

// NOLINTBEGIN(readability-identifier-naming)
extern "C" {

bool RefereeIsCapturing(void* stream) { return IsCapturing(stream); }

void RefereeCapture(void* stream, void (*replay)(int64_t), int64_t operation) {
  RunOrCapture(stream, [replay, operation](void* on) {
    Streams::Get().Compute(on, 0);
    replay(operation);
  });
}

int cudaStreamBeginCapture(void* stream, int /*mode*/) {
  Backlog joined;
  joined.capture = ++captures;
  Streams::Get().Append(stream, joined);
  is_under_way = true;
  return 0;
}
int cudaStreamEndCapture(void* /*stream*/, int64_t* graph) {
  is_under_way = false;
  *graph = captures;
  return 0;
}
int cudaStreamIsCapturing(void* stream, int* status) {
  *status = IsCapturing(stream) ? 1 : 0;
  return 0;
}
int cudaStreamGetCaptureInfo(void* stream, int* status, int64_t* capture, int64_t* graph) {
  if (capture != nullptr) *capture = captures;
  if (graph != nullptr) *graph = captures;
  return cudaStreamIsCapturing(stream, status);
}
int cudaThreadExchangeStreamCaptureMode() { return 0; }

int cudaGraphGetNodes(int64_t graph, void* /*nodes*/, size_t* count) {
  *count = CopyOfNodes(graph).size();
  return 0;
}
int cudaGraphInstantiate(int64_t* executable, int64_t graph) {
  *executable = graph;
  return 0;
}
int cudaGraphInstantiateWithFlags(int64_t* executable, int64_t graph) {
  return cudaGraphInstantiate(executable, graph);
}
int cudaGraphLaunch(int64_t executable, void* stream) {
  for (const GraphNode& node : CopyOfNodes(executable)) node(stream);
  return 0;
}

// No graph is ever freed, so neither are the objects that PyTorch attaches to it.
int cudaUserObjectCreate() { return 0; }
int cudaUserObjectRelease() { return 0; }
int cudaGraphRetainUserObject() { return 0; }
int cudaGraphDestroy() { return 0; }
int cudaGraphExecDestroy() { return 0; }

}  // extern "C"
// NOLINTEND(readability-identifier-naming)

}  // namespace referee
