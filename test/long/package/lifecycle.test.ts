/** The life of the packages on Debian without Node.js, under a real systemd. The tests of a suite build on each other. */

import { execFileSync } from 'node:child_process'
import { expect } from 'chai'
import { type Debian, DebianNetwork, debianNeeds } from '../../support/package/debian.ts'
import { testPackage } from '../../support/package/packages.ts'
import { release040 } from '../../support/released.ts'
import { requires } from '../../support/requires.ts'

const patienceMs = 120_000
const mainPid = 'systemctl show --property MainPID --value holdfast-server'
let debian: Debian

const run = async (script: string, waitMs = 0): Promise<string> => (await debian.run(script, waitMs)).trim()
const releases = async (): Promise<string[]> => (await run('ls -A /opt/holdfast/releases')).split('\n')
const pids = async (): Promise<string> => await run(`${mainPid} holdfast-smart holdfast-address`)
const dataFiles = async (): Promise<string> =>
  await run('find /var/lib/holdfast /disks /etc/holdfast -type f -printf "%p %u %m %s %C@\\n" | sort')

async function expectServing(release: string): Promise<void> {
  expect(await run('holdfast cat photos/first', patienceMs)).to.equal('kept')
  const programs = await run(
    'for pid in $(pgrep -u holdfast); do readlink /proc/$pid/exe || true; done | grep node | sort -u',
  )
  expect(programs).to.equal(`/opt/holdfast/releases/${release}/node/bin/node`)
}

async function expectRefused(script: string, message: string): Promise<void> {
  const { code, output } = await debian.attempt(script)
  expect(output).to.include(message)
  expect(code).to.not.equal(0)
}

function onNewMachine(): void {
  let network: DebianNetwork | undefined
  before(async () => {
    network = await DebianNetwork.start()
    debian = await network.boot('alpha', '10.0.0.1')
    await run('mkdir -p /disks/a /etc/holdfast; echo HOLDFAST_CORES=2 >/etc/holdfast/server.env')
  })
  after(async () => await network?.stop())
}

requires(...debianNeeds).describe('the .deb', () => {
  let second = ''
  onNewMachine()

  it('installs without starting anything', async () => {
    await debian.install(await testPackage({ version: '1.0.0' }))
    expect(await run('command -v node || sudo -u holdfast holdfast --version')).to.equal('1.0.0')
    expect(await run('systemctl is-enabled holdfast-server || pgrep -u holdfast || true')).to.equal('disabled')
    expect(await run('find /opt/holdfast ! -type l \\( ! -user root -o -perm /022 \\)')).to.equal('')
    expect(await run('holdfast help package/from-npm')).to.include('systemctl')
  })

  it('serves S3 and the console from its sandbox, and reads SMART', async () => {
    await run('sudo holdfast server --init --systemd --disk /disks/a')
    await run('holdfast mb photos; echo kept | holdfast put - photos/first')
    await expectServing('1.0.0')
    const curl = 'eval "$(holdfast env)"; curl -fsS --cacert "$AWS_CA_BUNDLE"'
    expect(await run(`${curl} "$(holdfast share photos/first)"`)).to.equal('kept')
    expect(await run(`${curl} https://10.0.0.1:7490/`)).to.include('<html')
    expect(await run(`cat /proc/$(${mainPid})/status`)).to.match(
      /CapPrm:\s0+\n.*CapBnd:\s0+(1000000)?\n.*NoNewPrivs:\s1\nSeccomp:\s2/s,
    )
    expect(await run(`findmnt -N $(${mainPid}) -no OPTIONS /etc`)).to.match(/^ro,/)
    await run('systemctl is-active holdfast-smart; sudo -u holdfast cat /run/holdfast-smart-drives/uptime')
  })

  it('trusts a CA that was added to the system', async () => {
    const request = "fetch('https://10.0.0.1:7490/').then((r) => r.status, () => 'refused').then(console.log)"
    const probe = `echo "await ${request}" >probe.mjs; NODE_OPTIONS=--import=/root/probe.mjs holdfast --version`
    expect(await run(probe)).to.equal('refused\n1.0.0')
    await run(
      'cp /var/lib/holdfast/security/certs/ca.pem /usr/local/share/ca-certificates/own.crt; update-ca-certificates',
    )
    expect(await run(probe)).to.equal('200\n1.0.0')
  })

  it('takes a disk that was mounted after the start', async () => {
    await run('mkdir /disks/b /srv/b; chown holdfast /srv/b; echo /srv/b /disks/b none bind,nofail >>/etc/fstab')
    await run('mount /disks/b; holdfast disk add alpha:/disks/b --shared-filesystem; [ -n "$(ls /srv/b)" ]')
  })

  it('schedules a drill with a command that outlives the release', async () => {
    const entries = await run('holdfast drill kill-storage-node --schedule')
    expect(entries).to.include('/usr/bin/holdfast').and.not.include('/opt/holdfast')
  })

  it('repairs a release by a reinstall, and refuses another build of the running version', async () => {
    const started = await pids()
    await run('cd /opt/holdfast/releases/1.0.0; rm -r docs/operating; echo damage >README.md')
    await run('dpkg -i holdfast_1.0.0_*.deb')
    const other = await debian.upload(await testPackage({ version: '1.0.0', files: { other: '' } }))
    await expectRefused(`dpkg -i ${other}`, 'another build of 1.0.0 is running')
    expect(await run('cd /opt/holdfast/installed; sha256sum --quiet -c SHA256SUMS; dpkg --audit')).to.equal('')
    expect(await pids()).to.equal(started)
  })

  it('keeps the running release through an upgrade, a crash and a reboot', async () => {
    const started = await pids()
    second = await testPackage({ version: '1.1.0' })
    expect(await debian.install(second)).to.include('holdfast upgrade --roll')
    expect(await run('holdfast --version')).to.equal('1.1.0')
    expect(await pids()).to.equal(started)
    await run(`pid=$(${mainPid}); kill -9 $pid; while ${mainPid} | grep -qxe 0 -e $pid; do sleep 1; done`)
    await expectServing('1.0.0')
    await debian.reboot()
    await expectServing('1.0.0')
    expect(await run('systemctl --failed --no-legend')).to.equal('')
  })

  it('changes the release in a roll', async () => {
    await run('holdfast upgrade --roll --yes')
    await expectServing('1.1.0')
  })

  it('deletes only releases that neither run nor are named', async () => {
    await run(`cd /opt/holdfast/releases
      for old in 0.8.0 0.9.0; do mkdir $old; cp 1.0.0/SHA256SUMS /bin/sleep $old; done
      systemd-run --unit old --service-type exec "$PWD/0.9.0/sleep" infinity`)
    await debian.install(await testPackage({ version: '1.2.0' }))
    expect(await releases()).to.deep.equal(['0.9.0', '1.0.0', '1.1.0', '1.2.0'])
    await run('systemctl stop old')
  })

  it('stops at removal, loses nothing in a purge, and serves again after a new install', async () => {
    await run(
      'cp -a /var/lib/holdfast/security keys; apt-get remove -y holdfast; diff -r keys /var/lib/holdfast/security',
    )
    expect(await run('pgrep -u holdfast || systemctl list-units --no-legend "holdfast*"')).to.equal('')
    expect(await releases()).to.include.members(['1.0.0', '1.1.0'])
    const data = await dataFiles()
    await run('apt-get purge -y holdfast')
    expect(await dataFiles()).to.equal(data)
    expect(await run('find /opt /usr /etc/systemd -name "holdfast*"')).to.equal('')
    await debian.install(second)
    await run('holdfast server --systemd')
    await expectServing('1.1.0')
  })
})

requires(...debianNeeds).describe('a machine that npm set up with 0.4.0', () => {
  const unit = '/etc/systemd/system/holdfast-server.service'
  const unitInUse = 'systemctl show --property FragmentPath --value holdfast-server'
  let started = ''
  onNewMachine()

  before(async () => {
    const old = '/usr/local/lib/node_modules/holdfast'
    const tarball = await debian.upload(await testPackage({ version: '1.0.0', format: 'tarball' }))
    await run(`mkdir -p ${old} unpacked; tar -xf ${tarball} --strip-components=1 -C unpacked`)
    // The fixture has no bin/ and no dependencies.
    await run(`cp -al unpacked/node_modules ${old}; cp -al unpacked/node/* /usr/local`)
    execFileSync('cp', ['-R', '--remove-destination', `${(await release040()).root}/.`, 'bin', debian.path(old)])
    execFileSync('cp', ['test/fixtures/holdfast-server-0.4.0.service', debian.path(unit)])
    await run(`rm ${old}/bin/holdfast-launch; ln -s ../lib/node_modules/holdfast/bin/holdfast /usr/local/bin/
      useradd --system --home-dir /var/lib/holdfast holdfast; chown holdfast /disks/a
      echo 'SERVER_FLAGS=--init --single --disk /disks/a' >>/etc/holdfast/server.env
      echo HOLDFAST_BUCKETS=photos >>/etc/holdfast/server.env
      systemctl enable --now holdfast-server`)
    await run('echo kept | holdfast put - photos/first --dir /var/lib/holdfast', patienceMs)
    started = await run(mainPid)
    await debian.upload(await testPackage({ version: '1.0.0' }))
  })

  async function expectUntouched(): Promise<void> {
    expect(await run(`holdfast --version; ${unitInUse}; ${mainPid}`)).to.equal(`0.4.0\n${unit}\n${started}`)
    expect(await run('find /opt -type f')).to.equal('')
  }

  it('refuses a directory in which another user could replace a release', async () => {
    await expectRefused('install -d -o holdfast /opt/holdfast; unpacked/install', 'must belong to root')
    await run('rmdir /opt/holdfast')
  })

  it('stays as it is when the disk is too full to begin, or fills during the install', async () => {
    await run('mount -t tmpfs -o size=300m,mode=755 small /opt')
    await expectRefused('dpkg -i *.deb', '/opt has 300 MiB free')
    await expectRefused('unpacked/install', '/opt has 300 MiB free')
    await expectUntouched()
    await run('mount -o remount,size=1g /opt; dpkg --unpack *.deb; mount -o remount,size=20m /opt')
    await expectRefused('dpkg --configure holdfast', 'No space left on device')
    await expectUntouched()
    await run('umount /opt')
  })

  it('gets the command and the unit of the .deb, and changes its release at the next start', async () => {
    await run('dpkg --configure holdfast')
    const state = await run(`/usr/local/bin/holdfast --version; ${unitInUse}; ${mainPid}`)
    expect(state).to.equal(`1.0.0\n/lib/systemd/system/holdfast-server.service\n${started}`)
    await expectRefused('unpacked/install', 'use apt')
    await debian.reboot()
    await expectServing('1.0.0')
  })

  it('returns to the npm install after a purge', async () => {
    await run('apt-get purge -y holdfast')
    await debian.reboot()
    expect(await run('holdfast cat photos/first --dir /var/lib/holdfast', patienceMs)).to.equal('kept')
    started = await run(mainPid)
    await expectUntouched()
  })

  it('refuses a tarball that was not unpacked completely', async () => {
    await run('mv unpacked/README.md .')
    await expectRefused('unpacked/install', 'incomplete or damaged')
    await expectUntouched()
    await run('mv README.md unpacked')
  })

  it('takes the tarball where npm used /usr/bin, and keeps an edited unit', async () => {
    await run(`rm /usr/local/bin/holdfast; ln -s ../local/lib/node_modules/holdfast/bin/holdfast /usr/bin/
      echo '# edited' >>${unit}; chown holdfast unpacked/bin/*; chmod -R go= unpacked/bin`)
    expect(await run('umask 077; unpacked/install; rm -r unpacked')).to.include(`warning: ${unit} has your changes`)
    expect(await run(`holdfast --version; ${unitInUse}; ${mainPid}`)).to.equal(`1.0.0\n${unit}\n${started}`)
    expect(await run('find /opt ! -user root')).to.equal('')
    await run(`mv ${unit} .; systemctl reenable holdfast-server; systemctl restart holdfast-server`)
    await expectServing('1.0.0')
    await run('/opt/holdfast/installed/install purge; [ -d /var/lib/holdfast/security ]')
    expect(await run('pgrep -u holdfast || ls /opt; holdfast --version')).to.equal('0.4.0')
  })
})
