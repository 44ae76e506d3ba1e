/** `holdfast server --systemd` with the npm package: mistakes, repeats and adoption. */

import { expect } from 'chai'
import { Guide } from '../../support/guides/guide.ts'
import { Site, siteRequirements } from '../../support/guides/site.ts'
import { requires } from '../../support/requires.ts'

const server = 'sudo holdfast server --systemd'
const init = `${server} --init --disk /disks/a /disks/b`
const mainPid = 'sudo systemctl show --property=MainPID --value holdfast-server'

requires(...siteRequirements()).describe('holdfast server --systemd', () => {
  let site: Site

  before(async () => {
    site = await Site.start(3, () => ['/disks/a', '/disks/b'])
  })
  after(() => site.stop())

  const run = (script: string, number = 1): Promise<string> => site.machine(number).run(script)
  async function fails(script: string, message: RegExp, number = 1): Promise<number> {
    const { code, stderr } = await site.machine(number).attempt(script)
    expect(stderr, script).to.match(message)
    expect(code, script).not.to.equal(0)
    return code
  }

  it('changes no owner if any directory is unfit', async () => {
    await fails(init.replace('sudo ', ''), /needs root/)
    await fails(`${init} /disk/c`, /\/disk\/c does not exist/)
    await fails(`sudo mkdir /srv/mine; sudo touch /srv/mine/logs; ${init} /srv/mine`, /is not empty, it holds "logs"/)
    await fails(`${init} --data /srv/mine`, /holds "logs", which is not Holdfast's/)
    await fails(`mkdir /var/tmp/disk; ${init} /var/tmp/disk`, /cannot keep data in \/var\/tmp/)
    await run(`sudo mkdir /disks/c; echo 'none /disks/c tmpfs nofail' | sudo tee -a /etc/fstab`)
    await fails(`${init} /disks/c`, /is not mounted/)
    await fails(`${server} --join 10.0.0.2`, /needs a token/)
    expect(await run('stat -c %U /disks/* /srv/mine | sort -u')).to.equal('root\n')
  })

  it('shows why a start has failed, and stops a unit that has no cluster', async () => {
    expect(await fails(`${init} --metrics-token-file /srv/none`, /cannot read the metrics token file/)).to.equal(2)
    await run('sudo mkdir /etc/holdfast; echo SERVER_FLAGS=--wrong | sudo tee /etc/holdfast/server.env')
    await fails(init, /unknown option '--wrong'[^]*ended before it was ready/)
    expect(await run(`sudo rm /etc/holdfast/server.env; ${mainPid}`)).to.equal('0\n')
  })

  it('takes a master key that only root reads, and restarts only for other options', async () => {
    const key = await run('umask 077; openssl rand -hex 32 | tee key')
    expect(await run(`${init} --master-key-file key`))
      .to.include('holdfast is ready')
      .and.not.include('HF1.')
    expect(await run('sudo holdfast master-key export')).to.equal(key)
    const before = await run(mainPid)
    for (const again of [`rm key; ${init} --master-key-file key`, server])
      expect(await run(again)).to.include('was not restarted')
    expect(await run(mainPid)).to.equal(before)
    await fails(`${server} --data /srv/second`, /runs only one server/)
    expect(await run(`${server} --gateway-workers 2`))
      .to.include('2 workers')
      .and.include('2 disks')
    await fails(`${server} --metrics-token-file /srv/none`, /restarts with its saved options/)
    await site.untilProbe('readyz', ['10.0.0.1:8480'])
  })

  it('names a disk that did not open, also without a restart', async () => {
    // The checks before the start read only the identity of a disk.
    await run(
      `sudo systemctl stop holdfast-server; sudo find /disks/b -mindepth 1 ! -name 'identity*' -exec chown root {} + -exec chmod go= {} +`,
    )
    const named = /The disk \/disks\/b is not open: .*permission denied.*\n.*holdfast disk replace/i
    expect(await run(server))
      .to.match(named)
      .and.include('cannot use 1 disk')
      .and.not.include('is ready')
    expect(await run(server))
      .to.match(named)
      .and.include('was not restarted')
    await run('sudo chown -R holdfast /disks/b')
    await site.until('the disk is open', async () => (await run(`${server} --json`)).includes('"unopenedDisks":[]'))
  })

  it('keeps an edited unit', async () => {
    const unit = '/etc/systemd/system/holdfast-server.service'
    expect(await run(`echo '# mine' | sudo tee -a ${unit}; ${server} 2>&1`)).to.include('has local changes')
    expect(await run(`tail -1 ${unit}`)).to.equal('# mine\n')
  })

  it('adopts a server that root has run in a terminal', async () => {
    const { code } = new Guide('server/without-systemd').next('--init')
    const terminal = await site.serve(site.machine(2), `sudo ${code}`)
    const adopt = `${server} --data /srv/holdfast`
    await run('sudo holdfast mb kept; echo hello >file; sudo holdfast put file kept/a', 2)
    await fails(adopt, /stop it first/, 2)
    await site.interrupt(terminal)
    await site.until('the server has stopped', () => run(`sudo grep -q '^  "pid": 0' /srv/holdfast/cluster.json`, 2))
    await fails(`sudo touch /disks/b/notes; ${adopt}`, /holds "notes"/, 2)
    await run(`sudo rm /disks/b/notes; ${adopt}`, 2)
    expect(await run('sudo holdfast cat kept/a', 2)).to.equal('hello\n')
  })

  it('gives a client on another machine the address of a single server', async () => {
    const use = (name: string): Promise<string> =>
      site.own.run(`scp -r 10.0.0.3:${name} .; . ${name}/env; aws --endpoint-url "$AWS_ENDPOINT_URL" s3 ls s3://photos`)
    const add = (name: string): Promise<string> =>
      run(`sudo holdfast user add ${name} --bucket photos --save ${name} 2>&1`, 3)
    // The machine's root is an overlay of the host's, which may be a container.
    await run(`sudo rm -f /.dockerenv; ${init} --single`, 3)
    expect(await add('app')).to.include('https://10.0.0.3:7480')
    await use('app')
    await run('sudo touch /.dockerenv', 3)
    expect(await add('boxed')).to.match(/only this machine reaches.*address set --url/)
    await run('sudo holdfast address set --url https://10.0.0.3:7480; sed -i s/127.0.0.1/10.0.0.3/ boxed/env', 3)
    await use('boxed')
  })

  it('does not pretend that a machine of another cluster has joined', async () => {
    const join = `${server} --join 10.0.0.1`
    expect(await run(`${join} 2>&1`, 2)).to.include('already belongs to the cluster of 10.0.0.2')
    const token = (await run('sudo holdfast token create')).trim()
    await fails(`echo ${token} | ${join} --token-file -`, /another cluster than the token/, 2)
  })
})

requires(...siteRequirements()).describe('holdfast server --systemd on a witness', () => {
  let site: Site

  before(async () => {
    site = await Site.start(3, () => ['/disks/a'])
  })
  after(() => site.stop())

  it('joins with one command, refuses a disk, and shows its state', async () => {
    const [first, second, witness] = [site.machine(1), site.machine(2), site.machine(3)]
    await first.run(`${server} --init --disk /disks/a`)
    const joinAs = async (role: string): Promise<string> =>
      `echo ${(await first.run(`sudo holdfast token create --role ${role}`)).trim()} | ${server} --join 10.0.0.1`
    await second.run(`${await joinAs('server')} --disk /disks/a`)
    const join = await joinAs('witness')
    expect((await witness.attempt(`${join} --disk /disks/a`)).stderr).to.include('leave out --disk')
    expect(await witness.run('stat -c %U /disks/a')).to.equal('root\n')
    expect(await witness.run(`${join} 2>&1`))
      .to.include('is a meta member')
      .and.not.match(/runs on the host|disks were not checked|address set/)
    expect(await witness.run(join)).to.include('was not restarted')
    expect(await witness.run('sudo holdfast status')).to.include('votes, and hears the leader')
    const paths = 'sed -n s/^ConditionPathExists=//p /etc/systemd/system/holdfast-smart.service.d/witness.conf'
    const holds = `sudo test -e ${(await witness.run(paths)).trim()}`
    expect([(await witness.attempt(holds)).code, (await second.attempt(holds)).code]).to.deep.equal([1, 0])
    expect((await second.attempt(paths)).code).not.to.equal(0)
  })
})
