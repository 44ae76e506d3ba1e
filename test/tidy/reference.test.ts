/** The generated pages of docs/reference match the code, and the runbooks that they link to exist. */

import { existsSync, readFileSync } from 'node:fs'
import { expect } from 'chai'
import { healthCodes } from '../../src/model/health-codes.ts'
import { referencePages } from '../../tools/reference.ts'

describe('docs/reference', () => {
  for (const [path, generate] of Object.entries(referencePages)) {
    it(`${path} is up to date`, () => {
      expect(readFileSync(path, 'utf8'), 'stale page: run "npm run docs"').to.equal(generate())
    })
  }

  it('has an existing runbook for each health code', () => {
    for (const [code, { page }] of Object.entries(healthCodes)) {
      expect(existsSync(`docs/operating/${page.replace(/#.*/, '')}`), `${code}: ${page}`).to.equal(true)
    }
  })
})
