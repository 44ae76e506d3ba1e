/**
 * Checks every import in `src`, including type imports, against the layer table (docs/ARCHITECTURE.md, "Layers").
 *
 * Lower layers never import higher ones. Services and cores never import a driver: only `src/main` connects them. The
 * simulator depends on this to replace the drivers, so a violation is an error.
 */

import { posix } from 'node:path'
import { type Finding, importsOf, type SourceFile } from './source.ts'

/** One row: what a folder of `src` may import. */
export interface Layer {
  /** Other folders of `src`. An entry with a slash is a path prefix, so that `config/types.ts` can be allowed alone. */
  readonly folders: readonly string[]
  /** Packages, by name; `node:*` stands for Node's own modules. */
  readonly packages: readonly string[]
  /** Paths that are forbidden although a row above allows their folder. */
  readonly except?: readonly string[]
  /** A subfolder that may use Node's modules and globals although the rest of the layer may not. */
  readonly nodeIn?: string
}

const ground = ['base', 'model', 'ports', 'core', 'wire']

export const layers: Readonly<Record<string, Layer>> = {
  base: { folders: [], packages: [] },
  model: { folders: ['base'], packages: [], except: ['base/async/'] },
  ports: { folders: ['base', 'model'], packages: [], except: ['base/async/'] },
  core: { folders: ['base', 'model'], packages: ['@rgrove/parse-xml'], except: ['base/async/'] },
  wire: { folders: ['base', 'model', 'ports'], packages: ['protobufjs'] },
  config: { folders: ['base', 'model'], packages: ['node:*', 'yaml', 'fflate'] },
  telemetry: { folders: ground, packages: [] },
  meta: { folders: [...ground, 'config/types.ts', 'telemetry'], packages: [] },
  storage: { folders: [...ground, 'config/types.ts', 'telemetry'], packages: [] },
  sdk: { folders: [...ground, 'config/types.ts', 'config/units.ts'], packages: [] },
  drivers: {
    folders: ['base', 'model', 'ports', 'wire', 'config/types.ts'],
    packages: [
      'node:*',
      'level',
      '@grpc/grpc-js',
      '@grpc/reflection',
      '@grpc/proto-loader',
      '@opentelemetry/api',
      'grpc-health-check',
      'xxhash-wasm',
      '@node-rs/xxhash',
      'protobufjs',
      'hash-wasm',
      'jose',
      'nodemailer',
      '@node-rs/crc32',
      '@peculiar/x509',
      '@abraham/reflection',
      'openid-client',
    ],
  },
  sim: {
    folders: [
      ...ground,
      'config/types.ts',
      'meta',
      'storage',
      'sdk',
      'replication',
      'server',
      'archive',
      'export',
      // The judge of claims must read the very lines that `status` prints.
      'cli/summary/protection.ts',
    ],
    packages: [],
  },
  export: { folders: [...ground, 'meta', 'storage', 'sdk', 'server', 'archive'], packages: [] },
  archive: { folders: [...ground, 'config/types.ts', 'meta', 'sdk', 'replication', 'server'], packages: [] },
  server: { folders: [...ground, 'config/types.ts', 'meta', 'storage', 'sdk'], packages: [] },
  replication: { folders: [...ground, 'sdk', 'telemetry'], packages: [] },
  // The NBD and S3 clients stand for outside programs, so they use real sockets.
  drills: { folders: ['base', 'model', 'ports', 'core', 'sdk', 'replication'], packages: [], nodeIn: 'clients' },
  gateway: { folders: [...ground, 'sdk', 'telemetry'], packages: ['node:*', '@fastify/busboy', 'tar-stream', 'mime'] },
  console: {
    folders: ['base', 'model', 'ports', 'sdk', 'replication', 'drills', 'cli', 'core/s3/signature/presign.ts'],
    packages: ['node:*'],
  },
  cli: {
    folders: ['base', 'model', 'ports', 'config', 'sdk', 'replication', 'drills', 'core/s3/signature/presign.ts'],
    packages: ['node:*', 'commander', 'string-width'],
  },
  // Browser code may import only the types of the server's protocol.
  web: {
    folders: [
      'model/health-codes.ts',
      'model/erasure/outlook.ts',
      'model/disks/tolerance.ts',
      'model/objects/undo.ts',
      'model/replication/webhooks.ts',
      'console/objects/protocol.ts',
      'console/protocol.ts',
      'console/trend.ts',
      'cli/access/refusals.ts',
      'sdk/usage/types.ts',
      'cli/archive/facts.ts',
      'cli/can-lose.ts',
      'cli/summary/failure.ts',
      'cli/summary/protection.ts',
      'cli/endpoint/rows.ts',
      'cli/data/rewind/totals.ts',
      'sdk/rewind/types.ts',
      'sdk/undo/restore-types.ts',
      'cli/format.ts',
      'model/disks/space.ts',
      'cli/tasks/task-rows.ts',
      'sdk/tasks/types.ts',
      'cli/bucket-settings.ts',
      'cli/erasure/text.ts',
      'cli/undo/text.ts',
      'cli/rescue/text.ts',
      'cli/replication/lag-tables.ts',
      'cli/volumes/tables.ts',
      'cli/volumes/history-text.ts',
      'sdk/api/replication/job-types.ts',
      'sdk/api/types.ts',
      'sdk/access/identity-types.ts',
      'sdk/alerts/types.ts',
      'sdk/defaults/types.ts',
      'sdk/enrollment/types.ts',
      'sdk/disks/types.ts',
      'sdk/machines/types.ts',
      'sdk/api/bucket-types.ts',
      'sdk/api/erasure-types.ts',
      'sdk/api/access-types.ts',
      'sdk/api/admin-types.ts',
      'sdk/api/gateway-types.ts',
      'sdk/api/incident-types.ts',
      'drills/types.ts',
      'drills/report.ts',
    ],
    packages: ['preact', 'uplot'],
  },
  main: {
    folders: [
      ...ground,
      'config',
      'telemetry',
      'meta',
      'storage',
      'sdk',
      'drivers',
      'drills',
      'cli',
      'console',
      'gateway',
      'replication',
      'server',
      'archive',
      'export',
    ],
    packages: ['node:*', 'commander'],
  },
}

/** `src/core/raft/log/log.ts` -> `core`; undefined for a file that is not in a folder of `src`. */
function layerOf(path: string): string | undefined {
  const match = /^src\/([^/]+)\//.exec(path)
  return match?.[1]
}

/** True if the file at `path` is in the `nodeIn` folder of its layer. */
export function isNodeException(path: string): boolean {
  const name = layerOf(path) ?? ''
  const folder = layers[name]?.nodeIn
  return folder !== undefined && path.startsWith(`src/${name}/${folder}/`)
}

/** `level/x` -> `level`, `@grpc/grpc-js/y` -> `@grpc/grpc-js`, `node:fs` -> `node:*`. */
function packageOf(specifier: string): string {
  if (specifier.startsWith('node:')) return 'node:*'
  return specifier
    .split('/')
    .slice(0, specifier.startsWith('@') ? 2 : 1)
    .join('/')
}

/** What is wrong with `specifier` in the file at `path`, or undefined. */
function judge(path: string, name: string, layer: Layer, specifier: string): string | undefined {
  if (!specifier.startsWith('.')) {
    const wanted = packageOf(specifier)
    if (layer.packages.includes(wanted) || (wanted === 'node:*' && isNodeException(path))) return undefined
    const may = layer.packages.length === 0 ? 'no package at all' : `only ${layer.packages.join(', ')}`
    return `src/${name} may use ${may}, not "${specifier}": reach the outside world through a port`
  }
  if (!/\.tsx?$/.test(specifier) && !specifier.includes('/gen/')) return `import "${specifier}" must end in .ts`
  const target = posix.normalize(posix.join(posix.dirname(path), specifier))
  if (!target.startsWith('src/')) return `src may not import "${target}": nothing in src knows tests or tools`
  const inside = target.slice('src/'.length)
  const allowed = [`${name}/`, ...layer.folders.map((folder) => (folder.endsWith('.ts') ? folder : `${folder}/`))]
  const forbidden = layer.except?.some((prefix) => inside.startsWith(prefix)) ?? false
  if (!forbidden && allowed.some((prefix) => inside.startsWith(prefix))) return undefined
  const folders = [name, ...layer.folders].join(', ')
  return `src/${name} may import ${folders}, not "${target}": move the code down or pass it in from above`
}

export function checkLayers(files: readonly SourceFile[]): Finding[] {
  const findings: Finding[] = []
  for (const file of files) {
    const name = layerOf(file.path)
    const layer = name === undefined ? undefined : layers[name]
    if (name === undefined || layer === undefined) {
      findings.push({
        path: file.path,
        line: 1,
        message: 'this folder is not in the layer table: put the file in a layer',
      })
      continue
    }
    for (const imported of importsOf(file.text)) {
      const message = judge(file.path, name, layer, imported.from)
      if (message !== undefined) findings.push({ path: file.path, line: imported.line, message })
    }
  }
  return findings
}
