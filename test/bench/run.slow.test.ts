/** What `npm run bench` makes of its arguments. */

import { spawnSync } from 'node:child_process'
import { resolve } from 'node:path'
import { expect } from 'chai'
import { casesOfForm } from '../support/form.ts'

const script = resolve(import.meta.dirname, '../../bench/run.js')

/** There is no place for a scratch directory, so a bench that does begin fails at once. */
function bench(...args: string[]) {
  const env = { ...process.env, TMPDIR: '/nowhere' }
  return spawnSync(process.execPath, [script, ...args], { env, encoding: 'utf8', timeout: 30_000 })
}

describe('npm run bench', () => {
  it('alone says how long it takes and where the others are, then begins the data bench', () => {
    const [first, ...rest] = bench().stderr.split('\n')
    expect(first).to.match(/^bench data.* hour.*npm run bench -- --help/)
    expect(rest.join('\n')).to.match(/ENOENT.*mkdtemp.*bench\/data\./s)
  })

  it('lists the benches for --help', () => {
    const { status, stdout } = bench('--help')
    expect(stdout)
      .to.match(/^data +The data path/m)
      .and.to.match(/^failures +What failures cost/m)
    expect(status).to.equal(0)
  })

  const typos = {
    'data --with minio,cehp': '--with "cehp" is unknown: use ceph, minio, seaweedfs, garage',
    'data --kind putt': '--kind "putt" is unknown: use put, get',
    'data --kind get --write al': '--write "al" is unknown: use ',
    'data --flight 1,many': '--flight "many" is no count',
    'failures --part leader --with cehp': '--with "cehp" is unknown: use ceph, moosefs',
    'endpoint --faults kill-gatway': '--faults "kill-gatway" is unknown: use kill-gateway, hang-gateway',
    'failures --part leeder': '--part "leeder" is unknown: use leader, recovery',
    'footprint --part idel': '--part "idel" is unknown: use start, idle, ls, put-r',
    'footprint --before /nowhere': '--before "/nowhere" is not a built checkout',
    'like-for-like --layout two': '--layout "two" is unknown: use one, three',
    'large-file --part fiel': '--part "fiel" is unknown: use file, stream',
    'large-file --write al': '--write "al" is unknown: use ',
    'disk --part reads': '--part "reads" is unknown: use large, medium',
    'meta --part term': '--part "term" is unknown: use put, read, kill, stop, transfer, terms',
    'meta --only ectd': '--only "ectd" is unknown: use holdfast, etcd',
    'scale --part objects': '--part "objects" is unknown: use state, object',
    's3 --stores holdfast,minoi': '--stores "minoi" is unknown: use holdfast, remote, secure, minio, seaweedfs, garage',
    'recovery --drills lose-sight': '--drills "lose-sight" is unknown: use corrupt-replicas, kill-storage-node',
    'repair-scale --loss zones': '--loss "zones" is unknown: use node, five, zone',
  }
  for (const [line, said] of casesOfForm(Object.entries(typos), 5)) {
    it(`refuses ${line} before anything starts`, () => {
      const { status, stderr } = bench(...line.split(' '))
      expect(stderr).to.include(said)
      expect(status).to.equal(2)
    })
  }
})
