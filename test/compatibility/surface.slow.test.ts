/**
 * Everything that a release offered by name still exists. Each test lists one kind of name in both builds.
 * The compatibility tests in test/real check that they still work.
 */

import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { expect } from 'chai'
import protobuf from 'protobufjs'
import { loadConfig } from '../../src/config/load.ts'
import { metaOptions, storageOptions } from '../../src/config/options.ts'
import * as sdk from '../../src/main/index.ts'
import { metricTable } from '../../src/model/metrics.ts'
import { cliPath, freePort, runCommand } from '../support/processes.ts'
import { type Release, release020, release030, release040, release050, release060 } from '../support/released.ts'

/** `atLeast` shows that the release's names were really found. */
function expectKept(released: readonly string[], current: readonly string[], atLeast: number): void {
  expect(released.length).to.be.at.least(atLeast)
  const kept = new Set(current)
  expect(released.filter((name) => !kept.has(name))).to.deep.equal([])
}

async function commandTree(cli: string): Promise<string[]> {
  const { code, output } = await runCommand(process.execPath, [
    // With this flag the modules run and not the bundle, which has its own copy of commander.
    '--enable-source-maps',
    join(import.meta.dirname, 'command-tree-program.js'),
    cli,
  ])
  expect(code, output).to.equal(0)
  return JSON.parse(output) as string[]
}

function protoLines(item: protobuf.ReflectionObject): string[] {
  const name = item.fullName
  if (item instanceof protobuf.Enum) return Object.entries(item.values).map(([key, id]) => `${name}.${key} = ${id}`)
  if (item instanceof protobuf.Method) {
    return [`${name} ${item.requestType} ${item.requestStream} ${item.responseType} ${item.responseStream}`]
  }
  if (item instanceof protobuf.Field || item instanceof protobuf.MapField) {
    const key = item instanceof protobuf.MapField ? item.keyType : ''
    return [`${name} = ${item.id} ${item.repeated ? 'repeated' : key} ${item.type} ${item.partOf?.name ?? ''}`]
  }
  return [
    ...(item instanceof protobuf.Namespace || item instanceof protobuf.Type ? item.nestedArray : []),
    ...(item instanceof protobuf.Type ? item.fieldsArray : []),
    ...(item instanceof protobuf.Service ? item.methodsArray : []),
  ].flatMap(protoLines)
}

async function protoOf(root: string): Promise<string[]> {
  const folder = join(root, 'proto')
  const files = (await readdir(folder, { recursive: true })).filter((name) => name.endsWith('.proto'))
  const parsed = new protobuf.Root()
  for (const file of files) protobuf.parse(await readFile(join(folder, file), 'utf8'), parsed, { keepCase: true })
  return protoLines(parsed)
}

/** The paths of the public methods of `value`, such as `store.admin.quotas.set`. */
function methodsOf(value: unknown, path: string): string[] {
  if (typeof value === 'function') return [path]
  if (typeof value !== 'object' || value === null) return []
  const prototype: unknown = Object.getPrototypeOf(value)
  const inherited = prototype === Object.prototype || prototype === null ? [] : Object.getOwnPropertyNames(prototype)
  return [...Object.keys(value), ...inherited]
    .filter((name) => name !== 'constructor')
    .flatMap((name) => methodsOf(Reflect.get(value, name), `${path}.${name}`))
}

/** The first group of every match in the compiled program of the package at `root`. */
async function literalsOf(root: string, pattern: RegExp): Promise<string[]> {
  const folder = join(root, 'dist/src')
  const found = []
  for (const name of await readdir(folder, { recursive: true })) {
    if (!name.endsWith('.js') || name.startsWith('web')) continue
    for (const [, literal = ''] of (await readFile(join(folder, name), 'utf8')).matchAll(pattern)) found.push(literal)
  }
  return found
}

/** The types that a declaration file exports. One with a type parameter gets an argument. */
async function exportedTypes(file: string): Promise<string[]> {
  const text = await readFile(file, 'utf8')
  const names: string[] = []
  for (const [, name, open] of text.matchAll(/^export (?:interface|type) (\w+)(<)?/gm))
    names.push(`${name}${open ? '<never>' : ''}`)
  for (const [, list = ''] of text.matchAll(/^export (?:type )?\{([^}]*)\}/gm))
    names.push(...(list.match(/\b[A-Z]\w+\b(?! as )/g) ?? []))
  for (const [, module] of text.matchAll(/^export (?:type )?\* from '(.*)\.[jt]s'/gm))
    names.push(...(await exportedTypes(resolve(file, '..', `${module}.d.ts`))))
  return names
}

function describeNames(unpack: () => Promise<Release>): void {
  let release: Release

  before(async () => {
    release = await unpack()
  })

  it('keeps every command, alias, flag and number of arguments', async () => {
    expectKept(await commandTree(release.cli), await commandTree(cliPath), 500)
  })

  it('keeps every node option, with its environment variable and its range', async () => {
    const options = { metaOptions, storageOptions }
    const old = await release.load<typeof options>('config/options')
    for (const kind of ['metaOptions', 'storageOptions'] as const) {
      expect(old[kind].length).to.be.at.least(10)
      for (const { name, fallback = 'a:1', min = 0, max = 0 } of old[kind]) {
        const option = options[kind].find((one) => one.name === name)
        if (option === undefined) throw new Error(`${name} is gone from ${kind}`)
        expect((option.min ?? 0) <= min && (option.max ?? max) >= max, `the range of ${name}`).to.equal(true)
        const environment = { [`HOLDFAST_${name.toUpperCase().replaceAll('-', '_')}`]: fallback }
        // Without a default, only the variable can supply the required value.
        const required = { ...option, fallback: undefined, required: true }
        expect(() => loadConfig([required], { flags: {}, environment }), name).not.to.throw()
      }
    }
  })

  it('keeps every other environment variable and every HTTP route', async () => {
    const variables = /'(HOLDFAST_[A-Z_]+)'/g
    expectKept(await literalsOf(release.root, variables), await literalsOf('.', variables), 2)
    const routes = /'(\/(?:api\/[\w./]+|livez|readyz|metrics|console\.\w+))'/g
    expectKept(await literalsOf(release.root, routes), await literalsOf('.', routes), 17)
  })

  it('keeps every export and method of the SDK', async () => {
    const namesOf = async (module: typeof sdk): Promise<string[]> => {
      // A client sends nothing before its first call.
      const store = await module.connect({ meta: `127.0.0.1:${await freePort()}` })
      await store.close()
      return [...Object.keys(module), ...methodsOf(store, 'store')]
    }
    expectKept(await namesOf(await release.load('main/index')), await namesOf(sdk), 50)
  })

  it('keeps every exported type, with its fields and its string values', async () => {
    const names = new Set(await exportedTypes(join(release.root, 'dist/src/main/index.d.ts')))
    expect(names.size).to.be.at.least(70)
    const checks = `
      import type * as Old from ${JSON.stringify(join(release.root, 'dist/src/main/index.js'))}
      import type * as New from ${JSON.stringify(resolve('dist/src/main/index.js'))}
      type Names<T> = T extends string ? T : keyof T & string
      type Kept<Missing extends never> = Missing
      ${[...names].map((name, at) => `type Of${at} = Kept<Exclude<Names<Old.${name}>, Names<New.${name}>>>`).join('\n')}`
    const directory = await mkdtemp(join(tmpdir(), 'holdfast-types-'))
    try {
      await writeFile(join(directory, 'checks.mts'), checks)
      const compilerOptions = { noEmit: true, strict: true, skipLibCheck: true, module: 'nodenext', target: 'es2023' }
      await writeFile(join(directory, 'tsconfig.json'), JSON.stringify({ compilerOptions }))
      const compiled = await runCommand('node_modules/.bin/tsc', ['--pretty', '-p', directory])
      expect(compiled.code, compiled.output).to.equal(0)
    } finally {
      await rm(directory, { recursive: true })
    }
  })

  it('keeps every RPC, field and enum value, with its number and type', async () => {
    expectKept(await protoOf(release.root), await protoOf('.'), 500)
  })

  it('keeps every metric, with its kind and labels', async () => {
    const linesOf = (table: typeof metricTable): string[] =>
      Object.entries(table).flatMap(([name, { kind, labels }]) => [kind, ...labels].map((part) => `${name} ${part}`))
    const old = await release.load<{ metricTable: typeof metricTable }>('model/metrics')
    expectKept(linesOf(old.metricTable), linesOf(metricTable), 100)
  })
}

describe('the names of the release 0.2.0', () => describeNames(release020))
describe('the names of the release 0.3.0', () => describeNames(release030))
describe('the names of the release 0.4.0', () => describeNames(release040))
describe('the names of the release 0.5.0', () => describeNames(release050))
describe('the names of the release 0.6.0', () => describeNames(release060))
