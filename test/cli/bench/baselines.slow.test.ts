/** The baseline measurements of `holdfast bench` on a real disk: they finish, can be interrupted, and leave no file. */

import { mkdtempSync, readdirSync, rmSync, watch } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import type { Surroundings } from '../../../src/cli/context.ts'
import { createFakeCluster } from '../../sdk/fakes/cluster.ts'
import { runOnFake } from '../../support/command-line.ts'

describe('bench baselines', () => {
  const parent = tmpdir()
  const quick = ['--time', '20ms', '--parallel', '1', '--json']
  let directory: string

  beforeEach(() => {
    directory = mkdtempSync(join(parent, 'holdfast-floors-'))
    process.env['TMPDIR'] = directory
  })

  afterEach(() => {
    process.env['TMPDIR'] = parent
    rmSync(directory, { recursive: true })
  })

  it('finish for objects of one byte', async () => {
    const { code, out, err } = await runOnFake(await createFakeCluster(4), ['bench', 'put', '--size', '1', ...quick])
    expect(code, err).to.equal(0)
    expect((JSON.parse(out) as { runs: [{ ofFloor: number }] }).runs[0].ofFloor).to.be.a('number')
    expect(readdirSync(directory)).to.deep.equal([])
  })

  for (const args of [['put', '--size', '4KiB'], ['meta']]) {
    it(`end at Ctrl-C and leave no file: ${args.join(' ')}`, async () => {
      // Only a baseline measurement creates a file there.
      const onInterrupt: Surroundings['onInterrupt'] = (interrupt) => {
        const watcher = watch(directory, () => interrupt(130))
        return () => watcher.close()
      }
      const { code } = await runOnFake(await createFakeCluster(4), ['bench', ...args, ...quick], { onInterrupt })
      expect(code).to.equal(130)
      expect(readdirSync(directory)).to.deep.equal([])
    })
  }
})
