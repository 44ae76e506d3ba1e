/** How the `holdfast` process handles its environment and standard streams. */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { writeClusterFile } from '../../src/main/local/cluster-file.ts'
import { shell, spawnCli } from '../support/processes.ts'

describe('holdfast as a process', () => {
  it('reports a full stdout, even if it exits after a single write', async () => {
    const { code, stderr } = await shell('"$0" "$1" --help > /dev/full')
    expect(stderr).to.match(/^holdfast: write to stdout: the disk is full.*\n$/)
    expect(code).to.equal(6)
  })

  it('warns when HOLDFAST_META overrides a --dir of another cluster', async () => {
    const dir = mkdtempSync(join(tmpdir(), 'holdfast-cli-'))
    writeClusterFile(dir, { clusterId: 'c', meta: [{ id: 'm1', address: '127.0.0.1:2', pid: 0 }], storage: [] })
    const ls = async (address: string): Promise<string> => {
      const args = ['ls', '--dir', dir, '--timeout', '100ms']
      return (await spawnCli(args, { env: { HOLDFAST_META: address } }).ended).stderr
    }
    expect(await ls('127.0.0.1:1')).to.match(/^holdfast: HOLDFAST_META overrides --dir: .* at 127.0.0.1:1, not /)
    expect(await ls('127.0.0.1:2')).not.to.include('overrides')
    rmSync(dir, { recursive: true })
  })

  it('rejects an empty --meta instead of falling back to another cluster', async () => {
    const { code, stderr } = await spawnCli(['ls', '--meta', ''], { env: { HOLDFAST_META: '127.0.0.1:1' } }).ended
    expect([code, stderr]).to.deep.equal([2, 'holdfast: --meta is empty: give host:port, or leave it out\n'])
  })
})
