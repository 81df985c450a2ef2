// Runs the program of the shared library that the argument names.
#include <string_view>

int RunPage(std::string_view name);
int RunRecipesAsCoroutines();

int main(int /*argc*/, char** argv) {
  const std::string_view name = argv[1];
  return name == "recipes_as_coroutines" ? RunRecipesAsCoroutines() : RunPage(name);
}
