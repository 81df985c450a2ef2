# Writes the FILES to the C++ file OUTPUT, which defines EmbeddedFiles() of files.h.
set(rows "")
foreach(path ${FILES})
  cmake_path(GET path FILENAME name)
  file(READ ${path} digits HEX)
  file(SIZE ${path} size)
  string(REGEX REPLACE "(..)" "\\\\x\\1" bytes "${digits}")
  string(APPEND rows "      {\"${name}\", {\"${bytes}\", ${size}}},\n")
endforeach()
file(WRITE ${OUTPUT} "#include \"server/console/files.h\"
std::span<const keel::console::File> keel::console::EmbeddedFiles() {
  static constexpr File kFiles[] = {\n${rows}  };
  return kFiles;
}
")
