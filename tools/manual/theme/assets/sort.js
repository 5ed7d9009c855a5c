'use strict';
// Sorts a table by the column whose header is clicked.

// A cell that starts with a number sorts by it, whatever follows. A dash or a blank has no key.
function keyOf(row, column) {
  const text = row.cells[column].textContent.trim();
  if (text === '–' || text === '') return null;
  const number = /^-?\d[\d,]*(\.\d+)?(e[-+]?\d+)?(?=\s|$)/.exec(text);
  return number ? parseFloat(number[0].replaceAll(',', '')) : text;
}

function compare(x, y) {
  if (typeof x !== typeof y) return typeof x === 'number' ? -1 : 1;
  return typeof x === 'number' ? x - y : x.localeCompare(y);
}

function sort(table, column) {
  const heads = [...table.tHead.rows[0].cells];
  const down = heads[column].getAttribute('aria-sort') === 'ascending';
  for (const head of heads) head.removeAttribute('aria-sort');
  heads[column].setAttribute('aria-sort', down ? 'descending' : 'ascending');
  const rows = [...table.tBodies[0].rows];
  rows.sort((a, b) => {
    const x = keyOf(a, column), y = keyOf(b, column);
    if (x === null || y === null) return (x === null) - (y === null);  // last in both directions
    return (down ? -1 : 1) * compare(x, y);
  });
  table.tBodies[0].append(...rows);
}

for (const table of document.querySelectorAll('article table')) {
  [...table.tHead.rows[0].cells].forEach((head, column) => {
    if (!head.textContent.trim()) return;
    const button = document.createElement('button');
    button.type = 'button';
    button.append(...head.childNodes);
    button.addEventListener('click', () => sort(table, column));
    head.append(button);
  });
}
