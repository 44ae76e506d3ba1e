/** `npm test` runs only a few mutants. These tests notice at once when a change makes one of the others useless. */

import { existsSync, readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { expect } from 'chai'
import { mutants } from '../../tools/mutants/list.ts'
import { mutant, mutate } from '../../tools/mutants/mutant.ts'
import { sampleMutants } from '../../tools/suite/parts.ts'

const build = resolve(import.meta.dirname, '../..')

describe('mutants', () => {
  it('all still apply to the build', () => {
    for (const one of mutants) {
      const built = readFileSync(resolve(build, 'src', one.file), 'utf8')
      expect(() => mutate(one, built), one.name).not.to.throw()
      expect(mutate(one, built) !== built, `${one.name} changes its file`).to.equal(true)
    }
  })

  it('are stale when their text is missing or ambiguous', () => {
    const one = mutant('example', 'example.js', { by: 'raft' }, ['a < b', 'true'])
    expect(mutate(one, 'if (a < b)')).to.equal('if (true)')
    expect(() => mutate(one, 'if (b > a)')).to.throw(/stale: example.js has 0 times/)
    expect(() => mutate(one, 'a < b || a < b')).to.throw(/stale: example.js has 2 times/)
  })

  it('name test files and scenarios that exist', () => {
    for (const { name, finder } of mutants) {
      if (finder.by === 'test') expect(existsSync(resolve(build, finder.file)), name).to.equal(true)
      if (finder.by === 'raft' && finder.scenario !== undefined)
        expect(existsSync(finder.scenario), name).to.equal(true)
    }
  })

  it('are sampled by npm test with every kind of finder', () => {
    const finders = sampleMutants.map((name) => mutants.find((one) => one.name === name)?.finder.by)
    expect([...new Set(finders)]).to.have.members(['raft', 'cluster', 'test'])
  })
})
