// Gives the groups of separate validation or test data the numbers that they have in training.
#ifndef DATA_GROUP_NUMBERS_H_
#define DATA_GROUP_NUMBERS_H_

#include <cstdint>
#include <string>
#include <vector>

namespace starling {

struct NamedGroups {
  std::vector<int64_t> of_example;
  std::vector<std::string> names;  // by number; if it is empty, a group's name is its number
};

// Returns the groups of `other` in the numbers of `train`, matched by name. Groups that `train`
// lacks get numbers that it does not use. They may be misspelt, so a note on `source` names one.
std::vector<int64_t> NumberedAsIn(const NamedGroups& train, const NamedGroups& other,
                                  const std::string& source, std::vector<std::string>* notes);

}  // namespace starling

#endif  // DATA_GROUP_NUMBERS_H_
