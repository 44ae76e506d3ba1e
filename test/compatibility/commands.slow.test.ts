/** A released cluster version is frozen: a node of its release could not decode a command that was added to it (rule 15). */

import { expect } from 'chai'
import { command, versionOf } from '../../src/core/meta/schema/commands.ts'
import { newestVersion } from '../../src/model/version.ts'
import { release010, release020, release030, release040, release050, release060 } from '../support/released.ts'
import { commandsOf } from './random-commands.ts'

const releases = [release010, release020, release030, release040, release050, release060]
/** Only a later build writes these, and a cluster that has applied one does not return to 0.1.0. */
const leavingVersionOne = ['raiseVersion', 'recovered']

describe('the Raft commands of released cluster versions', () => {
  let current: ReturnType<typeof commandsOf>

  before(() => {
    current = commandsOf(command)
  })

  it('have a release for each version below the newest', () => {
    expect(releases.length).to.be.at.least(newestVersion - 1)
  })

  it('include no command that needs a version above the newest', () => {
    expect(current.filter(({ kind }) => versionOf(kind, false) > newestVersion)).to.deep.equal([])
  })

  for (const [at, unpack] of releases.entries()) {
    const version = at + 1
    it(`the release 0.${version}.0 knows every command of its version, under the same tag`, async () => {
      const released = await (await unpack()).load<{ command: typeof command }>('core/meta/schema/commands')
      const allowed = current.filter(
        ({ kind }) => (leavingVersionOne.includes(kind) ? 2 : versionOf(kind, false)) <= version,
      )
      expect(allowed.length).to.be.at.least(20 * version)
      expect(commandsOf(released.command)).to.deep.equal(allowed)
    })
  }
})
