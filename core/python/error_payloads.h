// Status payloads that identify Python exceptions, for callers that do not link the interpreter.
#ifndef CORE_PYTHON_ERROR_PAYLOADS_H_
#define CORE_PYTHON_ERROR_PAYLOADS_H_

namespace starling {

// Marks the status of a FileNotFoundError, or of a subclass of it.
inline constexpr char kFileNotFoundPayload[] = "starling/python_file_not_found";

}  // namespace starling

#endif  // CORE_PYTHON_ERROR_PAYLOADS_H_
