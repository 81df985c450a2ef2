# Writes the files in FOLDER to the C++ file OUTPUT, which defines EmbeddedFiles() of files.h.
file(GLOB names RELATIVE ${FOLDER} ${FOLDER}/*)
set(rows "")
foreach(name ${names})
  file(READ ${FOLDER}/${name} digits HEX)
  file(SIZE ${FOLDER}/${name} size)
  string(REGEX REPLACE "(..)" "\\\\x\\1" bytes "${digits}")
  string(APPEND rows "      {\"${name}\", {\"${bytes}\", ${size}}},\n")
endforeach()
file(WRITE ${OUTPUT} "#include \"server/console/files.h\"
std::span<const keel::console::File> keel::console::EmbeddedFiles() {
  static constexpr File kFiles[] = {\n${rows}  };
  return kFiles;
}
")
