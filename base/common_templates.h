// Templates that nearly every file uses. This header is precompiled, so that their code is
// generated once, in common_templates.cc, and fully optimised.
#pragma once

#include <string>
#include <vector>

extern template class std::basic_string<char>;
extern template class std::vector<std::string>;
