/** The advice for a directory that refuses the server. test/long/package/printed-steps.test.ts runs the usual commands. */

import { expect } from 'chai'
import type { AccessFacts } from '../../../src/drivers/archive/directory/access-facts.ts'
import { missingCure, readCure, readOnlyCure, writeCure } from '../../../src/drivers/archive/directory/cures.ts'

const path = '/mnt/nas/my archive'
const unit = { uid: 997, gid: 996, isOfUnit: true, asRoot: 'sudo' }
const image = { uid: 1000, gid: 1000, isOfUnit: false, asRoot: 'docker exec -u root 0123456789ab' }

function facts(given: Partial<AccessFacts> = {}): AccessFacts {
  return { mountType: 'ext4', mountPoint: '/mnt/nas', ownerUid: 0, isArchive: false, ...given }
}

describe('the advice for a directory that refuses the server', () => {
  it('changes the owner of the files only in an archive', () => {
    expect(writeCure(path, facts(), unit)).to.include(`"sudo chown holdfast: '${path}'"`)
    expect(writeCure(path, facts({ isArchive: true }), unit)).to.include(`"sudo chown -R holdfast: '${path}'"`)
  })

  it('names the container, whose paths the host does not have', () => {
    expect(writeCure('/backup', facts(), image)).to.include(
      '"docker exec -u root 0123456789ab chown 1000:1000 /backup"',
    )
  })

  it('advises no chown on this machine where it would fail', () => {
    const squashed = facts({ mountType: 'nfs4', ownerUid: 65_534 })
    expect(writeCure(path, squashed, unit)).to.match(/"sudo chmod 1777 .*"chown 997:996" .*NFS server.*same id/)
    const cures = [writeCure(path, squashed, unit), missingCure(path, squashed, unit)]
    for (const mountType of ['cifs', 'exfat', 'fuse.sshfs']) {
      expect(writeCure(path, facts({ mountType }), unit)).to.include('uid=997,gid=996')
      cures.push(writeCure(path, facts({ mountType }), unit), missingCure(path, facts({ mountType }), unit))
    }
    for (const cure of cures) expect(cure).not.to.include('sudo chown')
  })

  it("opens a closed parent, but no home directory and no part of the unit's sandbox", () => {
    expect(writeCure(path, facts({ closedParent: '/mnt/nas' }), unit)).to.include('"sudo chmod o+x /mnt/nas"')
    const inRoot = facts({ closedParent: '/root', mountPoint: '/' })
    for (const cure of [
      writeCure('/root/a', inRoot, image),
      readCure('/root/a', inRoot, unit),
      readOnlyCure('/home/a', facts(), unit),
      missingCure('/tmp/a', facts(), unit),
    ])
      expect(cure).to.include('use a place in /mnt').and.not.include('run "')
  })

  it('leaves the owner alone for a command that only reads', () => {
    expect(readCure(path, facts(), unit))
      .to.include('chmod o+rx')
      .and.not.include('chown')
  })
})
