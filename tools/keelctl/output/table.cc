#include "tools/keelctl/output/table.h"

#include <algorithm>

#include "base/text.h"

namespace keel::ctl {
namespace {

// The space between the columns of a table without borders.
constexpr size_t kPlainGap = 2;

// Returns the width of a cell without the escape sequences for colours.
size_t WidthOf(const std::string& cell) {
  std::string bare;
  for (size_t i = 0; i < cell.size(); ++i) {
    if (cell[i] == '\x1b') {
      i = std::min(cell.find('m', i), cell.size());
    } else {
      bare.push_back(cell[i]);
    }
  }
  return DisplayWidth(bare);
}

std::string ColumnTitle(std::string text) {
  for (char& c : text) {
    if (c == '_') c = ' ';
    if (c >= 'a' && c <= 'z') c = static_cast<char>(c - 'a' + 'A');
  }
  return text;
}

std::string Centred(const std::string& text, size_t width) {
  const size_t gap = width - WidthOf(text);
  return std::string(gap / 2, ' ') + text + std::string(gap - gap / 2, ' ');
}

std::vector<size_t> WidthsOf(const Table& table) {
  std::vector<size_t> widths;
  for (const std::string& name : table.heading) widths.push_back(WidthOf(name));
  for (const auto& row : table.rows) {
    for (size_t i = 0; i < row.size() && i < widths.size(); ++i) {
      widths[i] = std::max(widths[i], WidthOf(row[i]));
    }
  }
  return widths;
}

size_t PlainWidthOf(const Table& table) {
  size_t width = 0;
  for (const size_t column : WidthsOf(table)) width += column + kPlainGap;
  return width - std::min(width, kPlainGap);
}

void DropColumn(Table* table, const std::string& name) {
  const auto found = std::find(table->heading.begin(), table->heading.end(), name);
  if (found == table->heading.end()) return;
  const auto at = found - table->heading.begin();
  table->heading.erase(found);
  for (auto& row : table->rows) row.erase(row.begin() + at);
}

}  // namespace

std::string Table::Draw() const {
  const std::vector<size_t> widths = WidthsOf(*this);
  std::string rule = "+";
  for (const size_t width : widths) rule += std::string(width + 2, '-') + "+";
  rule += '\n';
  std::string out = rule + "|";
  for (size_t i = 0; i < heading.size(); ++i) {
    out += " " + Centred(ColumnTitle(heading[i]), widths[i]) + " |";
  }
  out += "\n" + rule;
  for (const auto& row : rows) {
    out += '|';
    for (size_t i = 0; i < row.size(); ++i) {
      const std::string gap(widths[i] - WidthOf(row[i]), ' ');
      out += " " + (align == Align::kRight ? gap + row[i] : row[i] + gap) + " |";
    }
    out += '\n';
  }
  return rows.empty() ? out : out + rule;
}

std::string Table::DrawPlain(const std::string& indent) const {
  const std::vector<size_t> widths = WidthsOf(*this);
  std::string out;
  const auto line = [&](const std::vector<std::string>& cells) {
    out += indent;
    for (size_t i = 0; i < cells.size(); ++i) {
      out += cells[i];
      if (i + 1 < cells.size()) out += std::string(widths[i] - WidthOf(cells[i]) + kPlainGap, ' ');
    }
    while (!out.empty() && out.back() == ' ') out.pop_back();
    out += '\n';
  };
  if (std::any_of(heading.begin(), heading.end(), [](const auto& name) { return !name.empty(); })) {
    line(heading);
  }
  for (const auto& row : rows) line(row);
  return out;
}

std::string Table::DrawWithin(size_t width, const std::vector<std::string>& spare) const {
  Table table = *this;
  for (const std::string& name : spare) {
    if (PlainWidthOf(table) <= width) break;
    DropColumn(&table, name);
  }
  return table.DrawPlain();
}

}  // namespace keel::ctl
