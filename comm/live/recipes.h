// Compares the recipes of two sites under a script's method="auto", whose default differs between
// releases. One site's list of recipes is enough, so the other may be of a release that sends none.
#ifndef COMM_LIVE_RECIPES_H_
#define COMM_LIVE_RECIPES_H_

#include <string>

#include "comm/live/notes.pb.h"

namespace starling {

// Returns the reference's recipe if the applicant has another one and may change it, and else "".
std::string RecipeToAdopt(const live::Report& applicant, const live::Report& of_reference);

// Returns `refusal` with the two sites' versions if those differ. If the recipes differ, it returns
// a text that names them and the option instead, because other differences follow from that one.
// A refusal that is explained already stays as it is. It takes the reports of the first shards.
std::string ExplainRefusal(const std::string& refusal, int site, const live::Report& report,
                           int reference, const live::Report& of_reference);

}  // namespace starling

#endif  // COMM_LIVE_RECIPES_H_
