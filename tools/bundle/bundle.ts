/**
 * The last step of the build. Joins the compiled modules and their packages into the files of dist/bundle, which
 * src/main/launch runs. holdfast.js has all programs, and objects.js only the commands of src/cli/object-commands.ts.
 * launch.cjs is a CommonJS copy of the launcher for bin/holdfast, and index-thread.cjs the program of a disk's index thread.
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
  '@opentelemetry/api',
  'hash-wasm',
  'nodemailer',
  'tar-stream',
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

/** A thread that loads one file starts sooner, and needs less memory, than one that loads the modules. */
const bundledIndexThread: Plugin = {
  name: 'bundled-index-thread',
  setup: (bundler) =>
    bundler.onLoad({ filter: /leveldb\/thread\/factory\.js$/ }, ({ path }) => ({
      contents: readFileSync(path, 'utf8').replace(
        /['"]program\.js['"], import\.meta\.url/,
        "'bundle/index-thread.cjs', distUrl",
      ),
    })),
}

/** wire/setup.ts turns protobufjs's Long off, and the package compiles WebAssembly while it loads. */
const withoutLong: Plugin = {
  name: 'without-long',
  setup: (bundler) => bundler.onLoad({ filter: /node_modules\/long\// }, () => ({ contents: '' })),
}

/** Lets the launcher's copy fall back to the compiled modules. */
const modulesOutside: Plugin = {
  name: 'modules-outside',
  setup: (bundler) =>
    bundler.onResolve({ filter: /^\.\/programs\.js$/ }, () => ({
      path: '../src/main/launch/programs.js',
      external: true,
    })),
}

interface Bundled {
  readonly text: string
  readonly inputs: readonly string[]
}

async function bundled(entry: string, options: BuildOptions): Promise<Bundled> {
  const { outputFiles, metafile } = await build({
    entryPoints: [join(dist, 'src/main/launch', entry)],
    bundle: true,
    platform: 'node',
    format: 'cjs',
    target: 'node20.19',
    legalComments: 'none',
    plugins: [bundledIndexThread, moduleUrls, withoutLong],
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

/**
 * esbuild wraps each module in an object whose only key is the module's path. V8 would make a hidden class for each of
 * them at every start.
 */
function withoutModuleNames(text: string): string {
  return text.replace(/(__(?:esm|commonJS)\(\s*\{\s*)"[^"]+"/g, '$1load')
}

const header = bundleHeader(dist) ?? ''

/** A script whose value is a function that evaluates programs.ts. It lacks the modules of `omitted` imports. */
async function programs(omitted: readonly string[]): Promise<Bundled> {
  const result = await bundled('programs.js', {
    external: [...external, ...omitted],
    // Names are kept for stack traces.
    minifyWhitespace: true,
    lineLimit: 200,
    // A script that comes from a code cache cannot call `import()`.
    supported: { 'dynamic-import': false },
    banner: { js: `${header}(function (require, distUrl) { 'use strict'; const module = {};` },
    footer: { js: 'return module.exports })' },
  })
  // esbuild escapes other characters everywhere but in regular expressions and tagged templates.
  const foreign = /[^\p{ASCII}].{0,40}/u.exec(result.text)?.[0]
  if (foreign !== undefined) throw new Error(`the bundle must be ASCII: use a \\u escape in ${foreign}`)
  return { ...result, text: withoutModuleNames(result.text) }
}

const commonJsBanner = { js: `'use strict'; const distUrl = require('node:url').pathToFileURL(__dirname + '/../');` }

const [all, objects, launcher, indexThread] = await Promise.all([
  programs([]),
  programs(['./other-commands.js', './commands/all.js', './commands/running.js', '../gateway/worker.js']),
  bundled('launch.js', {
    plugins: [moduleUrls, modulesOutside],
    banner: commonJsBanner,
  }),
  bundled('../../drivers/leveldb/thread/program.js', {
    external,
    minifyWhitespace: true,
    lineLimit: 200,
    banner: commonJsBanner,
  }),
])
mkdirSync(folder, { recursive: true })
replaceFile('licences.txt', licences(all.inputs))
replaceFile('index-thread.cjs', indexThread.text)
replaceFile('holdfast.js', all.text)
replaceFile('objects.js', objects.text)
replaceFile('launch.cjs', launcher.text)
