/** Follows the README's tour on the cluster of `npm start`, in a directory that stands for the checkout. */

import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { expect } from 'chai'
import { startUp, stopUp } from '../../support/local-cluster.ts'
import { type Running, spawnProgram } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'

/** The shell blocks of a page, without their comments. */
function blocksOf(path: string): string[] {
  const found = readFileSync(path, 'utf8').matchAll(/^```sh\n([^]*?)^```/gm)
  return [...found].map(([, code = '']) => code.replace(/ +# .*/g, ''))
}

describe('the README', function () {
  this.timeout(240_000)
  let home: string
  let up: Running | undefined

  before(() => {
    home = mkdtempSync(join(tmpdir(), 'holdfast-tour-'))
  })
  after(async () => {
    await stopUp(up)
    rmSync(home, { recursive: true, force: true })
  })

  it('has the same commands in Chinese', () => {
    expect(blocksOf('README.zh-CN.md')).to.deep.equal(blocksOf('README.md'))
  })

  requires('aws').it('has a tour that works as written', async () => {
    symlinkSync(resolve('bin'), join(home, 'bin'))
    cpSync('docs', join(home, 'docs'), { recursive: true })
    up = await startUp(join(home, '.holdfast'), [])
    const tour = blocksOf('README.md').find((code) => code.includes('holdfast env')) ?? ''
    // On a busy machine, the drill's comparison of speeds would decide the test.
    const lenient = '--warm 500ms --measure 2s --response-time 100000 --throughput 100 --cpu 1000'
    const script = tour.replace('--live --yes', `--live --yes ${lenient}`)
    const env = { HOME: home, XDG_CONFIG_HOME: home, AWS_EC2_METADATA_DISABLED: 'true' }
    const { code, stdout, stderr } = await spawnProgram('sh', ['-ec', script], { cwd: home, env }).ended
    expect(code, stdout + stderr).to.equal(0)
    expect(stdout).to.match(/^\d{4}-\d\d-\d\d \S+ +\d+ console\.png$/m)
    expect(stdout).to.include('nothing was lost')
  })
})
