/** An in-memory cluster and a temporary working directory for each test of the data commands. */

import {
  chmodSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { expect } from 'chai'
import { StoreError } from '../../../src/model/errors.ts'
import { createClient } from '../../../src/sdk/client.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { createFakeCluster, type FakeCluster } from '../../sdk/fakes/cluster.ts'
import { jsonOf, runHoldfast, type Said } from '../../support/command-line.ts'

export class Kit {
  cluster!: FakeCluster
  /** The cluster at holdfast://other:7400. */
  other!: FakeCluster
  store!: Store
  /** Lets a test change the store that a command gets. */
  intercept: (store: Store) => Partial<Store> = () => ({})

  /** Call it in a `describe`. */
  constructor() {
    const before = process.cwd()
    let dir = ''
    beforeEach(async () => {
      this.cluster = await createFakeCluster(3, 1)
      this.other = await createFakeCluster(3, 1)
      this.other.meta.clusterId = 'c2'
      this.other.meta.admin.status = { clusterId: 'c2' }
      enforceConditions(this.cluster)
      this.store = open(this.cluster)
      this.intercept = () => ({})
      dir = mkdtempSync(join(tmpdir(), 'holdfast-data-'))
      process.chdir(dir)
    })
    afterEach(async () => {
      process.chdir(before)
      await this.store.close()
      rmSync(dir, { recursive: true, force: true })
    })
  }

  /** The words of `line` are separated by single spaces. */
  run(line: string): Promise<Said> {
    return runHoldfast(line.split(' '), {
      connect: async ({ meta }) => {
        const store = open(meta === 'other:7400' ? this.other : this.cluster)
        const changed: Record<string | symbol, unknown> = this.intercept(store)
        return new Proxy(store, {
          get: (target, name) => {
            const value: unknown = changed[name] ?? Reflect.get(target, name)
            return typeof value === 'function' ? (value.bind(target) as unknown) : value
          },
        })
      },
    })
  }

  async ok(line: string): Promise<string> {
    const { code, out, err } = await this.run(line)
    expect(code, `${line}: ${err}`).to.equal(0)
    return out
  }

  async fails(line: string, code: number, message: string | RegExp): Promise<Said> {
    const said = await this.run(line)
    expect(said.code, `${line}: ${said.err}`).to.equal(code)
    if (typeof message === 'string') expect(said.err, line).to.include(message)
    else expect(said.err, line).to.match(message)
    return said
  }

  json(line: string): Promise<Record<string, unknown>> {
    return jsonOf(this.run(`${line} --json`))
  }

  /** Stores objects in the bucket "photos", each with its key as its content. */
  async objects(...keys: string[]): Promise<void> {
    for (const key of keys) await this.store.put('photos', key, key)
  }

  keys(cluster = this.cluster): string[] {
    return [...cluster.meta.objects.keys()].map((name) => name.slice('photos/'.length)).sort()
  }
}

/** The checks of a real meta node that the fake one leaves out. */
function enforceConditions({ meta }: FakeCluster): void {
  meta.before = ({ listObjects, commit }) => {
    if (listObjects && !meta.buckets.has(listObjects.bucket)) {
      return new StoreError('NOT_FOUND', `no bucket ${listObjects.bucket}`)
    }
    for (const { copy, delete: gone } of commit?.operations ?? []) {
      const { bucket, key, condition } = copy ?? gone ?? {}
      const entry = meta.objects.get(`${bucket}/${key}`)?.entry
      if (condition?.ifAbsent === true && entry) return new StoreError('CONDITION_FAILED', 'it exists')
      if (condition?.ifMatch && condition.ifMatch !== `v${entry?.version}`) {
        return new StoreError('CONDITION_FAILED', 'it has another version')
      }
    }
    return undefined
  }
}

function open(cluster: FakeCluster): Store {
  return createClient(cluster.env, { meta: ['meta:7400'], retryMs: 2000 })
}

/** Writes files, each with its path as its content. */
export function files(...paths: string[]): void {
  for (const path of paths) {
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, path)
  }
}

export function setAttributes(path: string, mode: number, seconds: number): void {
  chmodSync(path, mode)
  utimesSync(path, String(seconds), String(seconds))
}

export function attributesOf(path: string): [mode: number, modifiedMs: number] {
  const { mode, mtimeMs } = statSync(path)
  return [mode & 0o7777, Math.floor(mtimeMs)]
}

export function read(path: string): string {
  return readFileSync(path, 'utf8')
}

/** Everything below `root`, with a "/" after each directory. */
export function tree(root: string, prefix = ''): string[] {
  return readdirSync(join(root, prefix), { withFileTypes: true })
    .flatMap((entry) => {
      const name = prefix + entry.name
      return entry.isDirectory() ? [`${name}/`, ...tree(root, `${name}/`)] : [name]
    })
    .sort()
}
