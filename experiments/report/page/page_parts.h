// The files of which a page is made, as text. The BUILD file makes page_parts.cc from them.
#ifndef EXPERIMENTS_REPORT_PAGE_PAGE_PARTS_H_
#define EXPERIMENTS_REPORT_PAGE_PAGE_PARTS_H_

namespace starling {

extern const char kPageHtml[];  // the template, in which {{title}}, {{style}}, ... are filled in
extern const char kPageStyle[];
extern const char kPageScript[];

}  // namespace starling

#endif  // EXPERIMENTS_REPORT_PAGE_PAGE_PARTS_H_
