/** The parts of `volume attach` that need neither root nor systemd. test/long/volumes/attach-* has the rest. */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { readVolumeKey, volumeKeyFile } from '../../../src/cli/access/volume-key.ts'
import { attachVolume } from '../../../src/main/nbd/devices/attach.ts'
import { installCommands } from '../../../src/main/nbd/devices/machine.ts'

describe('volume attach', () => {
  it("names the packages of the machine's distribution", () => {
    expect(installCommands('ID=debian\n', '6.1').module).to.equal('sudo apt install --reinstall linux-image-6.1')
    expect(installCommands('ID=ubuntu\nID_LIKE=debian\n', '6.8').module).to.include('linux-modules-extra-6.8')
    expect(installCommands('ID="rocky"\nID_LIKE="rhel centos"\n', '5.14').qemuNbd).to.equal('sudo dnf install qemu-img')
  })

  it('reads a saved key, and refuses a damaged one without quoting it', () => {
    const folder = mkdtempSync(join(tmpdir(), 'holdfast-key-'))
    const access = { clusterId: 'c1', meta: ['10.0.0.1:7400'], ca: '-----BEGIN CERTIFICATE-----' }
    const key = { accessKeyId: 'hypervisor', secretAccessKey: 'a-secret-of-some-length' }
    const { name, content, mode } = volumeKeyFile(access, key)
    try {
      expect(mode).to.equal(0o600)
      expect(() => readVolumeKey(folder)).to.throw('user add NAME --volumes --save DIR')
      writeFileSync(join(folder, name), content)
      expect(readVolumeKey(folder)).to.deep.equal({ ...access, ...key })
      for (const text of [content.subarray(0, -5), 'null', JSON.stringify({ ...access, ...key, meta: [] })]) {
        writeFileSync(join(folder, name), text)
        expect(() => readVolumeKey(folder)).to.throw(/^(?!.*a-secret).*volumes\.json/)
      }
    } finally {
      rmSync(folder, { recursive: true })
    }
  })

  it('refuses flags that conflict before it looks at the machine', async () => {
    const refusalOf = (flags: object): Promise<unknown> =>
      attachVolume('vm1', { device: false, ...flags }, AbortSignal.abort(), () => undefined).catch(String)
    expect(await refusalOf({ force: true, incoming: true })).to.include('not both')
    expect(await refusalOf({ boot: true })).to.include('--boot is for devices')
  })
})
