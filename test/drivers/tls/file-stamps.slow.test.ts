/** The stamps with which unchanged certificate files are not read again. */

import { renameSync, writeFileSync } from 'node:fs'
import { expect } from 'chai'
import { stampOf } from '../../../src/drivers/tls/file-stamps.ts'
import { until } from '../../support/processes.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

describe('the stamp of certificate files', () => {
  const path = temporaryDirectory()

  it('stays the same only while no file is new, missing or replaced', async () => {
    for (const name of ['cert', 'next']) writeFileSync(path(name), 'same size')
    const sources = [path('cert'), '-----BEGIN CERTIFICATE-----', undefined]
    const stamp = await until('the file has settled', () => stampOf(sources))
    expect(await stampOf(sources)).to.equal(stamp)
    expect(await stampOf([...sources, path('missing')])).to.equal(undefined)
    renameSync(path('next'), path('cert'))
    expect(await stampOf(sources)).not.to.equal(stamp)
  })
})
