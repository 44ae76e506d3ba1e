/**
 * The last step of the build. Joins the compiled modules and their packages into dist/bundle/holdfast.js, which
 * src/main/launch runs, and makes a CommonJS copy of the launcher for bin/holdfast.
 *
 * A bundled module cannot use top-level `await`. What it loads through `createRequire` stays outside the bundle.
 */

import { mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join, relative, resolve } from 'node:path'
import { build, type BuildOptions, type Plugin } from 'esbuild'
import { bundleHeader } from '../../src/main/launch/launch.ts'

const dist = resolve(import.meta.dirname, '../..')
const folder = join(dist, 'bundle')

const external = [
  // Native addons.
  'level',
  '@node-rs/*',
  // Reads files of its own package.
  '@grpc/proto-loader',
  // Few processes need these, and every process holds the bundle's text in memory.
  '@abraham/reflection',
  '@opentelemetry/api',
  '@peculiar/x509',
  'hash-wasm',
]

/** Gives each module the `import.meta.url` of its compiled file, so that paths relative to it stay valid. */
const moduleUrls: Plugin = {
  name: 'module-urls',
  setup: (bundler) =>
    bundler.onLoad({ filter: /\.js$/ }, ({ path }) => {
      if (!path.startsWith(`${dist}/`)) return undefined
      const url = `new URL(${JSON.stringify(relative(dist, path))}, distUrl).href`
      return { contents: readFileSync(path, 'utf8').replaceAll('import.meta.url', url) }
    }),
}

async function bundled(entry: string, options: BuildOptions): Promise<{ text: string; inputs: string[] }> {
  const { outputFiles, metafile } = await build({
    entryPoints: [join(dist, 'src/main/launch', entry)],
    bundle: true,
    platform: 'node',
    format: 'cjs',
    target: 'node20.19',
    legalComments: 'none',
    plugins: [moduleUrls],
    logOverride: { 'empty-import-meta': 'error' },
    ...options,
    write: false,
    metafile: true,
  })
  return { text: outputFiles[0]?.text ?? '', inputs: Object.keys(metafile.inputs) }
}

/** The licence files of the packages that `inputs` belong to. */
function licences(inputs: readonly string[]): string {
  const packages = new Set(inputs.flatMap((path) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path) ?? []))
  return [...packages]
    .map((path) => {
      const files = readdirSync(path).filter((name) => /^(licen[cs]e|notice)/i.test(name))
      if (files.length === 0) throw new Error(`${path} has no licence file`)
      const texts = files.map((name) => readFileSync(join(path, name), 'utf8'))
      return [`== ${path.split('node_modules/').at(-1)} ==`, ...texts].join('\n\n')
    })
    .join('\n\n')
}

/** A process that starts during a build must not read half a file. */
function replaceFile(name: string, text: string): void {
  const temporary = join(folder, `${name}.${process.pid}`)
  writeFileSync(temporary, text)
  renameSync(temporary, join(folder, name))
}

const header = bundleHeader(dist) ?? ''
const [programs, launcher] = await Promise.all([
  bundled('programs.js', {
    external,
    // Names are kept for stack traces.
    minifyWhitespace: true,
    lineLimit: 200,
    // A script that comes from a code cache cannot call `import()`.
    supported: { 'dynamic-import': false },
    banner: { js: `${header}(function (require, distUrl) { 'use strict'; const module = {};` },
    footer: { js: 'return module.exports })' },
  }),
  bundled('launch.js', {
    plugins: [
      moduleUrls,
      {
        name: 'modules-outside',
        setup: (bundler) =>
          bundler.onResolve({ filter: /^\.\/programs\.js$/ }, () => ({
            path: '../src/main/launch/programs.js',
            external: true,
          })),
      },
    ],
    banner: { js: `'use strict'; const distUrl = require('node:url').pathToFileURL(__dirname + '/../');` },
  }),
])
// esbuild escapes other characters everywhere but in regular expressions and tagged templates.
const foreign = /[^\p{ASCII}].{0,40}/u.exec(programs.text)?.[0]
if (foreign !== undefined) throw new Error(`the bundle must be ASCII: use a \\u escape in ${foreign}`)
mkdirSync(folder, { recursive: true })
replaceFile('licences.txt', licences(programs.inputs))
replaceFile('holdfast.js', programs.text)
replaceFile('launch.cjs', launcher.text)
