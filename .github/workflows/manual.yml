# Hosts the manual on GitHub Pages. It runs only on request, and needs "GitHub Actions" as the source in the
# repository's settings for Pages.
name: Manual

on:
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: manual

jobs:
  build:
    name: Build the site
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    env:
      FACTEUR_TOOLS: ${{ github.workspace }}/target/tools
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false

      # This is `cargo xtask manual`, without the wait for a Rust toolchain.
      - name: Build the pages and check their links
        run: |
          export PATH="$FACTEUR_TOOLS/bin:$PATH:$CONDA/bin"
          bash .ci/install --mdbook
          python3 deploy/manual/build.py target/manual

      - uses: actions/upload-pages-artifact@7b1f4a764d45c48632c6b24a0339c27f5614fb0b # v4.0.0
        with:
          path: target/manual

  publish:
    name: Publish the site
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      id-token: write
      pages: write
    environment:
      name: github-pages
      url: ${{ steps.pages.outputs.page_url }}
    steps:
      - id: pages
        uses: actions/deploy-pages@d6db90164ac5ed86f2b6aed7e0febac5b3c0c03e # v4.0.5
