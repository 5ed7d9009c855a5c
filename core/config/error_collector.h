#ifndef CORE_CONFIG_ERROR_COLLECTOR_H_
#define CORE_CONFIG_ERROR_COLLECTOR_H_

#include <string>

#include "absl/strings/string_view.h"
#include "google/protobuf/io/tokenizer.h"
#include "google/protobuf/stubs/common.h"

namespace starling {

// Protobuf's receiver of syntax errors, whose method has another name since protobuf 22.
class ErrorCollector : public google::protobuf::io::ErrorCollector {
 private:
  virtual void OnError(int line, int column, absl::string_view message) = 0;

#if GOOGLE_PROTOBUF_VERSION >= 4022000
  void RecordError(int line, int column, absl::string_view message) final {
    OnError(line, column, message);
  }
#else
  void AddError(int line, int column, const std::string& message) final {
    OnError(line, column, message);
  }
#endif
};

}  // namespace starling

#endif  // CORE_CONFIG_ERROR_COLLECTOR_H_
