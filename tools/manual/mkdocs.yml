# The look of the site. manual.py adds the pages and the navigation:  ./bazelw run //docs:site
site_name: Starling
use_directory_urls: false  # so that pages also open as files

theme:
  name: material
  custom_dir: theme
  font: false  # would come from another host
  features: [navigation.sections, navigation.indexes, navigation.top, search.highlight]
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      primary: indigo
      toggle: {icon: material/weather-night, name: Dark mode}
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      primary: indigo
      toggle: {icon: material/weather-sunny, name: Light mode}

plugins:
  - search:
      # Also at dots and slashes, so that `every_steps` finds `mixing.every_steps`.
      separator: '[\s\-.,:;=/()\[\]{}"]+'

markdown_extensions:
  - tables
  - md_in_html  # tables inside <details>
  - toc: {permalink: true}
  - pymdownx.betterem  # x* is no emphasis
  - pymdownx.highlight: {guess_lang: false}
  - pymdownx.superfences
  - pymdownx.magiclink

extra_css: [assets/manual.css]
extra_javascript: [assets/sort.js]
