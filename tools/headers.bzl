"""The output group `headers` generates a library's headers and compiles nothing, for tools/lint."""

def _headers_impl(target, _ctx):
    return [OutputGroupInfo(headers = target[CcInfo].compilation_context.headers)]

headers = aspect(implementation = _headers_impl)
