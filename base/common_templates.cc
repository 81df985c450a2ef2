#include "base/common_templates.h"

template class std::basic_string<char>;
template class std::vector<std::string>;
