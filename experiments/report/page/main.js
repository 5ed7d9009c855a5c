// Puts the report together.
overviewSection();
section('notes').hidden = data.notes.length === 0;
section('notes').append(h('ul', {}, ...data.notes.map((note) => h('li', {}, note))));
curveSections();
networkSection();
timeSection();
statisticsSection();
tuningSection();
runsSection();
reproduceSection();

section('contents').append(...[...document.querySelectorAll('section:not([hidden])')].map((part) =>
  h('a', {href: '#' + part.id}, part.querySelector('h2').textContent)));
theme.listeners.push(view.refresh);
theme.start();
