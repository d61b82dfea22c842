/**
 * The licences (SPDX identifiers) and copyright holders of the code in Bun's executable, which Bun's packages
 * do not include. The keys are the names in Bun's own list, and the values come from each project's licence
 * file. Where a project offers a choice of licences, one is chosen. `bun` in components.ts fails if Bun lists
 * a library that is missing here.
 */
const joyent = "Joyent, Inc. and other Node contributors";
const halliday = "James Halliday";

/**
 * The version of `bun-types` whose notice stands in for a Bun that was published without that package. Add an
 * entry only after adding what is new in Bun's LICENSE.md and in `process.versions` to `bunLibraries`.
 */
export const substituteNotices: Readonly<Record<string, string>> = {
  // Compared with LICENSE.md at oven-sh/bun@00a632f9, which covers the features of 1.5 but is not the
  // release's commit. The sources of Bun's linter, formatter and embedded type declarations are not listed,
  // because `--trim` removes those tools.
  "1.5.0": "1.4.5",
};

export const bunLibraries: Readonly<Record<string, readonly [licences: string, copyright: string]>> = {
  JavaScriptCore: [
    "LGPL-2.0-or-later BSD-2-Clause",
    "Apple Inc., Harri Porten, Peter Kelly and the other WebKit contributors",
  ],
  boringssl: ["Apache-2.0 ISC", "The BoringSSL Authors; The OpenSSL Project Authors"],
  brotli: ["MIT", "2009, 2010, 2013-2016 the Brotli Authors"],
  libarchive: [
    "BSD-2-Clause BSD-3-Clause",
    "Tim Kientzle and others; the Regents of the University of California",
  ],
  "lol-html": ["BSD-3-Clause", "2019 Cloudflare, Inc."],
  "ls-hpack": ["MIT BSD-2-Clause", "2018-2023 LiteSpeed Technologies Inc; 2012-2014 Yann Collet"],
  "ls-qpack": ["MIT", "2018-2026 LiteSpeed Technologies Inc"],
  lsquic: ["MIT BSD-3-Clause", "2017-2026 LiteSpeed Technologies Inc; 2015 The Chromium Authors"],
  mimalloc: ["MIT", "2018-2025 Microsoft Corporation, Daan Leijen"],
  picohttp: ["MIT", "2009-2014 Kazuho Oku, Tokuhiro Matsuno, Daisuke Murase and others"],
  zstd: ["BSD-3-Clause", "Meta Platforms, Inc. and affiliates"],
  simdutf: ["Apache-2.0", "2021 The simdutf authors"],
  tinycc: ["LGPL-2.1-only", "2001-2006 Fabrice Bellard"],
  uSockets: ["Apache-2.0", "2018-2021 Alex Hultman"],
  uWebsockets: ["Apache-2.0", "Alex Hultman"],
  "zlib-ng": ["Zlib", "1995-2024 Jean-loup Gailly and Mark Adler"],
  "c-ares": ["MIT", "1998 Massachusetts Institute of Technology; 2007-2023 Daniel Stenberg and contributors"],
  libicu: ["Unicode-3.0", "2016-2025 Unicode, Inc."],
  libbase64: [
    "BSD-2-Clause",
    "2005-2007 Nick Galbreath; 2013-2022 Alfred Klomp; 2015-2018 Wojciech Muła; 2016-2017 Matthieu Darbois",
  ],
  libuv: ["MIT", `2015-present libuv project contributors; ${joyent}`],
  libdeflate: ["MIT", "2016 Eric Biggers; 2024 Google LLC"],
  "libjpeg-turbo": [
    "BSD-3-Clause IJG Zlib",
    "2009-2026 D. R. Commander and others. Based in part on the work of the Independent JPEG Group",
  ],
  libspng: ["BSD-2-Clause libpng-2.0", "2018-2023 Randy; 1995-2019 The PNG Reference Library Authors"],
  libwebp: ["BSD-3-Clause", "2010 Google Inc."],
  highway: ["Apache-2.0", "The Highway Project Authors; Google LLC"],
  HdrHistogram_c: [
    "BSD-2-Clause",
    "2012-2014 Gil Tene; 2014 Michael Barker; 2014 Matt Warren; 2015 Philip Orwig",
  ],
  sqlite: ["blessing", "disclaimed by the authors"],
  "Tigerbeetle's IO code": ["Apache-2.0", "the TigerBeetle authors"],
  llhttp: ["MIT", "2018 Fedor Indutny"],
  stb_image: ["MIT", "2017 Sean Barrett"],
  uucode: ["MIT", "Jacob Sandlund"],
  "libc++abi": ["Apache-2.0", "the LLVM Project contributors"],
  "typescript-go": ["Apache-2.0", "Microsoft Corporation"],
  "diff-match-patch and fast-diff": [
    "Apache-2.0",
    "2018 The diff-match-patch Authors; the fast-diff authors",
  ],
  esbuild: ["MIT", "2020 Evan Wallace"],
  "Lightning CSS and Servo": ["MPL-2.0", "their contributors"],
  acorn: ["MIT", "2012-2022 various contributors"],
  "acorn-walk": ["MIT", "2012-2020 various contributors"],
  assert: ["MIT", joyent],
  "browserify-zlib": ["MIT", `2014-2015 Devon Govett; Node.js contributors; ${joyent}`],
  buffer: ["MIT", "Feross Aboukhadijeh and other contributors"],
  "constants-browserify": ["MIT", "2013 Julian Gruber"],
  "crypto-browserify": ["MIT", "2013 Dominic Tarr"],
  "domain-browser": ["MIT", "Benjamin Lupton"],
  events: ["MIT", joyent],
  "https-browserify": ["MIT", halliday],
  "os-browserify": ["MIT", "2017 CoderPuppy"],
  "path-browserify": ["MIT", `2013 ${halliday}`],
  process: ["MIT", "2013 Roman Shtylman"],
  punycode: ["MIT", "Mathias Bynens"],
  "querystring-es3": ["MIT", "2012 Irakli Gozalishvili"],
  "stream-browserify": ["MIT", halliday],
  "stream-http": ["MIT", "2015 John Hiesey"],
  string_decoder: ["MIT", `Node.js contributors; ${joyent}`],
  "timers-browserify": ["MIT", `2012 J. Ryan Stinnett; ${joyent}`],
  "tty-browserify": ["MIT", halliday],
  url: ["MIT", `2014 ${joyent}`],
  util: ["MIT", joyent],
  "vm-browserify": ["MIT", halliday],
};
