/** `holdfast cert init | issue | show | install | uninstall | import | revoke`. Only the last two need a running cluster. */

import type { Command } from 'commander'
import { type CommonOptions, runWithStore, type Surroundings, withCommon } from '../../cli/context.ts'
import { examples } from '../../cli/format.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { type NodeRole, nodeRoles } from '../../model/access/security.ts'
import type { Machine } from '../../sdk/machines/types.ts'
import { addImportCommand } from '../enrollment/commands.ts'
import type { InstallFlags } from './install.ts'
import type { InitFlags, IssueFlags, ShowFlags } from './offline-commands.ts'

function roleOf(text: string): NodeRole {
  const role = nodeRoles.find((one) => one === text)
  if (role !== undefined) return role
  throw new StoreError('USAGE', `${quote(text)} is not a role: use meta (also for a witness), storage or gateway`)
}

/** The list lacks gateways and storage nodes that never ran. Each has its machine's name, perhaps with a number. */
function hasNode({ name, role: kind, nodes, members }: Machine, role: NodeRole, node: string): boolean {
  if (kind === null) return false
  if (role === 'meta') return members.some(({ id }) => id === node)
  const isNamed = [node, node.replace(/-\d+$/, '')].includes(name)
  if (role === 'gateway') return kind === 'server' && isNamed
  return nodes.length === 0 ? isNamed : nodes.includes(node)
}

function nextStep(machines: readonly Machine[], role: NodeRole, node: string): string {
  const owners = machines.filter((one) => hasNode(one, role, node))
  const machine = owners.find(({ name }) => name === node) ?? owners[0]
  if (machine === undefined) return `to admit the node again, run "holdfast cert issue ${role} ${node} --force"`
  if (role === 'meta') return `machine ${machine.name} keeps running, and the leader replaces its meta node`
  return `machine ${machine.name} stops: to admit it again, start it with --join and a new server token`
}

function offline(command: Command): Command {
  return command
    .option('--dir <dir>', 'directory of the CA', './holdfast-certs')
    .option('--json', 'print one JSON document on stdout')
    .option('--verbose', 'show the causes of an error')
}

function addInstallCommands(cert: Command, surroundings: Surroundings): void {
  const local = (command: Command): Command =>
    command
      .option('--dir <dir>', 'data directory of "holdfast server" (default: the local server)')
      .option('--json', 'print one JSON document on stdout')
      .option('--verbose', 'show the causes of an error')
  local(cert.command('install [file...]'))
    .summary("serve another CA's certificate on this machine")
    .description(
      'serve S3 and the console of this machine with a certificate of another CA, without a restart; the files hold the chain and the key, "-" is stdin, and a deploy hook of certbot needs none',
    )
    .option('--all', 'also install it on every other running server; exits with 5 if one lacks it')
    .addHelpText(
      'after',
      examples(
        'holdfast cert install fullchain.pem privkey.pem',
        'holdfast cert install --all fullchain.pem privkey.pem',
      ),
    )
    .action(async (files: string[], flags: InstallFlags) =>
      (await import('./install.ts')).runInstall(files, flags, surroundings),
    )
  local(cert.command('uninstall'))
    .description("remove this machine's installed certificate")
    .addHelpText('after', examples('holdfast cert uninstall'))
    .action(async (flags: InstallFlags) => (await import('./install.ts')).runUninstall(flags, surroundings))
}

export function addCertCommands(program: Command, surroundings: Surroundings): void {
  const cert = program
    .command('cert')
    .description("create a cluster's CA, and issue, show and revoke node certificates")
  offline(cert.command('init'))
    .description('create a CA and a master key; existing ones are never overwritten')
    .option('--cluster <name>', 'name of the cluster in its certificates (default: a random name)')
    .option('--days <n>', 'validity of the CA (default: 3650)')
    .option('--rotate <dir>', 'create the successor of the CA in this directory, with its cluster name and master key')
    .addHelpText('after', examples('holdfast cert init --cluster prod', 'holdfast cert init --dir new --rotate old'))
    .action(async (flags: InitFlags) => (await import('./offline-commands.ts')).runInit(flags, surroundings))
  offline(cert.command('issue <role> <node>'))
    .description('issue a certificate and a key for a meta, storage or gateway node')
    .option(
      '--host <name...>',
      'every host name and IP address at which others reach the node (default: those of its last certificate)',
    )
    .option('--no-host', 'issue a certificate without hosts, which only a client can use')
    .option('--days <n>', 'validity of the certificate (default: 365)')
    .option('--out <dir>', 'write the files and a copy of ca.pem here, to copy to the node (default: --dir)')
    .option('--force', 'renew: replace the existing files')
    .addHelpText(
      'after',
      examples(
        'holdfast cert issue meta m1 --host m1.example.com 10.0.0.1',
        'holdfast cert issue storage s1 --host 10.0.0.11 --out s1',
      ),
    )
    .action(async (role: string, node: string, flags: IssueFlags) =>
      (await import('./offline-commands.ts')).runIssue(roleOf(role), node, flags, surroundings),
    )
  offline(cert.command('show [file...]'))
    .description('show the identity, hosts, issuer and expiry of certificates (default: all in --dir)')
    .addHelpText('after', examples('holdfast cert show', 'holdfast cert show /etc/holdfast/meta-m1.pem'))
    .action(async (files: string[], flags: ShowFlags) =>
      (await import('./offline-commands.ts')).runShow(files, flags, surroundings),
    )
  addInstallCommands(cert, surroundings)
  addImportCommand(cert, surroundings)
  withCommon(cert.command('revoke <role> <node>'))
    .description('make the cluster reject every certificate that has been issued to a node so far')
    .addHelpText('after', examples('holdfast cert revoke storage s3'))
    .action((text: string, node: string, options: CommonOptions) => {
      const role = roleOf(text)
      return runWithStore(surroundings, options, async (run) => {
        // The caller may lack the right to list machines, and an older cluster lacks the call.
        const machines = await run.store.admin.machines.list(run.limits).then(
          (list) => list.machines,
          () => [],
        )
        await run.store.access.security.revokeCertificate(role, node, run.limits)
        const next = nextStep(machines, role, node)
        run.result({ role, node, revoked: true }, `revoked the certificates of ${role} node ${node}; ${next}`)
      })
    })
}
