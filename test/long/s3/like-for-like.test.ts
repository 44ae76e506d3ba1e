/** The headline benchmark runs to its end in both layouts. Its figures are not judged. */

import { execFile } from 'node:child_process'
import { readFileSync, rmSync } from 'node:fs'
import { resolve } from 'node:path'
import { promisify } from 'node:util'
import { expect } from 'chai'
import { hasNamespaces } from '../../support/endpoint/network.ts'
import { requires } from '../../support/requires.ts'

const script = resolve(import.meta.dirname, '../../../bench/run.js')
const brief = ['--rounds', '--seconds', '--warm', '--rest', '--idle'].flatMap((flag) => [flag, '1'])

async function bench(...args: string[]) {
  const { stderr } = await promisify(execFile)(process.execPath, [script, 'like-for-like', ...brief, ...args])
  const path = /^results in (.*)$/m.exec(stderr)![1]!
  const { stores, rows } = JSON.parse(readFileSync(path, 'utf8')) as {
    stores: string[]
    rows: { name: string; values: number[] }[]
  }
  rmSync(path)
  expect(stores).to.deep.equal(['holdfast', 'minio'])
  // An idle store can use less CPU time than the kernel counts, and the page cache can serve all reads.
  for (const { name, values } of rows.filter((row) => !/of a core$|read for each$/.test(row.name))) {
    expect(
      values.filter((value) => value > 0),
      name,
    ).to.have.length(2)
  }
  return rows.map(({ name }) => name)
}

requires('minio', 'openssl', { namespaces: hasNamespaces() }).describe('bench like-for-like', () => {
  it('measures one process at rest, under light and full load, and after idling', async () => {
    expect(await bench('--layout', 'one')).to.include.members([
      'at rest, MiB',
      '10 a second, get ms',
      '10 a second, wake-ups a put',
      'put-4m-8, a second',
      'after 1 idle s, first put ms',
      'range-4k beyond 2 GiB, CPU ms',
    ])
  })

  it('reaches three machines of each store over TLS, also on limited links', async () => {
    expect(await bench('--layout', 'three', '--part', 'idle,links', '--mbit', '400')).to.include.members([
      'after 1 idle s, get ms',
      'put-8m-10, 400 Mbit/s, bytes sent for each',
    ])
  })
})
