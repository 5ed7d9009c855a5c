"""package_files: the Python package's sources and its libraries, side by side in one output folder."""

def _package_files_impl(ctx):
    files = []
    for source in ctx.files.srcs + ctx.files.library:
        path = source.short_path[len(ctx.label.package) + 1:] if source.is_source else ctx.attr.library_path
        link = ctx.actions.declare_file(path)
        ctx.actions.symlink(output = link, target_file = source)
        files.append(link)
    return [DefaultInfo(files = depset(files), runfiles = ctx.runfiles(files))]

package_files = rule(
    implementation = _package_files_impl,
    attrs = {
        "library": attr.label(allow_single_file = True),
        "library_path": attr.string(),
        "srcs": attr.label_list(allow_files = True),
    },
)
