/** A rejection that nobody handles fails the test that let it go, in every file that a process runs. */

import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { expect } from 'chai'
import { languageFlags } from '../../tools/suite/v8-flags.ts'

const mocha = createRequire(import.meta.url).resolve('mocha/bin/mocha.js')
const hooks = resolve(import.meta.dirname, '../support/properties.js')

describe('a rejection that nobody handles', () => {
  let directory: string

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'holdfast-stray-'))
  })

  afterEach(() => rmSync(directory, { recursive: true }))

  it('fails its test, also in the second file of a worker', () => {
    // Two workers: one of them runs two of the files.
    const files = ['one', 'two', 'three'].map((name) => {
      const file = join(directory, `${name}.mjs`)
      const body = `Promise.reject(new Error('stray ${name}')); await new Promise((done) => setImmediate(done))`
      writeFileSync(file, `it('lets go of ${name}', async () => { ${body} })\n`)
      return file
    })
    const args = [...languageFlags, mocha, '--no-config', '--require', hooks, '--parallel', '--jobs', '2', ...files]
    const { status, stdout } = spawnSync(process.execPath, args, { encoding: 'utf8' })
    expect(status, stdout).not.to.equal(0)
    for (const name of ['one', 'two', 'three']) {
      expect(stdout).to.match(new RegExp(`\\d\\) lets go of ${name}:\\s+Uncaught Error: stray ${name}`))
    }
  })
})
