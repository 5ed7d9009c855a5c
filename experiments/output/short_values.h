// Shortens the values of a sweep's axis for tables and figures. A paper under anonymous review must
// not show the author's folders, so no result has a directory in it.
#ifndef EXPERIMENTS_OUTPUT_SHORT_VALUES_H_
#define EXPERIMENTS_OUTPUT_SHORT_VALUES_H_

#include <string>
#include <vector>

namespace starling {

// Returns a short form of each of the values, which are written as for --set:
//
//   "/home/me/graphs/ring.gml"                                     ring.gml
//   { name: "gossip" config { order: ATC } }                       gossip(order=ATC)
//   { name: "python" config { file: "/a/b.py" make: "Mine(2)" } }  Mine(2)
//
// Options in which all values of a plug-in agree are left out, and so are lengthy options of a
// plug-in that occurs once. Different values stay different: those that would look alike are
// numbered in order, as in "train.csv (2)".
std::vector<std::string> ShortValues(const std::vector<std::string>& values);

// The same for names that the user has chosen. Only paths in them are shortened, which here begin
// with "/", "~/", "./" or "../", or end in a file's extension.
std::vector<std::string> ShortNames(const std::vector<std::string>& names);

}  // namespace starling

#endif  // EXPERIMENTS_OUTPUT_SHORT_VALUES_H_
