'use strict';
// Splits a query as mkdocs.yml splits the pages. The theme would find nothing for
// `mixing.every_steps`, and take the dashes of `--np` for operators.
window.__search = {
  transform: (query) => (query.match(/[\p{L}\p{N}_]+/gu) || [])
      .map((word) => word.length > 2 ? word + '*' : word)
      .join(' '),
};
