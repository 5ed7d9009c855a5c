#include "tests/programs/chosen_cases.h"

int main(int argc, char** argv) { return starling::RunChosenCases(argc, argv); }
