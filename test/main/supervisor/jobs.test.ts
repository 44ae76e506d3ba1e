/** The archiver of a server follows the machine's meta member, whose certificate it uses. */

import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { expect } from 'chai'
import { serverArchiver } from '../../../src/main/archiver/of-server.ts'
import { dataDirectory } from '../../../src/main/node/directories.ts'
import { followJobs } from '../../../src/main/supervisor/jobs.ts'
import type { ChildSpec } from '../../../src/main/supervisor/supervisor.ts'
import type { Assignment } from '../../../src/model/enrollment/machines.ts'
import { diskIdentityName } from '../../../src/model/identity-names.ts'
import { Member } from '../../../src/server/member/member.ts'
import { until } from '../../support/processes.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

function assigned(id?: string): Assignment {
  return { member: id && { id, state: 'member' }, members: [] } as unknown as Assignment
}

describe('the archiver of a server', () => {
  const path = temporaryDirectory()

  it('ends with a lost or removed member and starts with the next, while the jobs do not change', async () => {
    mkdirSync(path('disk'))
    writeFileSync(path(`disk/${diskIdentityName}`), '')
    const stop = new AbortController()
    const list = async ({ after }: { after?: number }): Promise<object> => {
      if (after !== undefined) await once(stop.signal, 'abort')
      return { jobs: [{ kind: 'archive' }], revision: 1 }
    }
    const events: string[] = []
    const supervisor = {
      start: ({ args }: ChildSpec) => events.push(args()[args().indexOf('--id') + 1]!),
      stop: () => events.push('stop'),
      onChange: () => undefined,
    }
    const node = { id: undefined, start: () => undefined, stop: async () => undefined }
    const member = new Member(
      dataDirectory(path()),
      node,
      () => undefined,
      async () => [],
    )
    let assignment = assigned('b')
    const layout = { settings: { dir: path(), disks: [path('disk')] } }
    const source = serverArchiver(layout as never, () => assignment, member)
    const following = followJobs(
      { admin: { jobs: { list } } } as never,
      supervisor as never,
      () => [],
      source,
      stop.signal,
    )
    await until('it runs', () => events.length === 1)
    // The meta directory is empty.
    await member.follow(assignment)
    await until('it has stopped', () => events.length === 2)
    assignment = assigned('b-2')
    member.onFollowed()
    await until('it runs again', () => events.length === 3)
    assignment = assigned()
    await member.follow(assignment)
    await until('it has stopped again', () => events.length === 4)
    stop.abort()
    await following
    expect(events).to.eql(['b', 'stop', 'b-2', 'stop'])
  })
})
