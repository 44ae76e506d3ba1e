/** The commands of this layer that are not in object-commands.ts. They load only when they may be needed. */

import type { Command } from 'commander'
import type { Surroundings } from './context.ts'
import { addGroupCommands } from './access/groups.ts'
import { addKeyCommands } from './access/keys.ts'
import { addPolicyCommands } from './access/policies.ts'
import { addSecurityCommands } from './access/security.ts'
import { addTokenCommands } from './access/tokens.ts'
import { addRoleCommands } from './access/roles.ts'
import { addUserCommands } from './access/users.ts'
import { addAlertCommands } from './alerts/alert-commands.ts'
import { addApplyCommand } from './settings/apply.ts'
import { addBenchCommands } from './bench/bench.ts'
import { addBucketCommands } from './data/bucket-commands.ts'
import { addChunkCommands } from './data/chunks.ts'
import { addWatchCommand } from './data/watch.ts'
import { addBalanceCommands } from './admin/balance.ts'
import { addDoctorCommand } from './admin/doctor.ts'
import { addErasureCommands } from './erasure/erasure-commands.ts'
import { addFsckCommand } from './admin/fsck.ts'
import { addHelpCommand } from './help/help-command.ts'
import { addGatewayCommands } from './admin/gateways.ts'
import { addIncidentCommands } from './admin/incidents.ts'
import { addDiskCommands } from './disks/commands.ts'
import { addMachineCommands } from './admin/machines.ts'
import { addMetaCommands } from './admin/meta.ts'
import { addArchiveCommands } from './archive/archive-commands.ts'
import { addTakeoverCommand } from './archive/takeover-command.ts'
import { addMigrateCommands } from './migrate/migrate-commands.ts'
import { addNodeCommands } from './admin/nodes.ts'
import { addClusterCommands } from './settings/cluster.ts'
import { addRepairCommands } from './admin/repair.ts'
import { addScrubCommands } from './admin/scrub.ts'
import { addCompletionCommand } from './shell/completion-command.ts'
import { addProfileCommands } from './shell/profile-commands.ts'
import { addStatusCommands } from './admin/status.ts'
import { addReplicationCommands } from './replication/replication-commands.ts'
import { addWebhookCommands } from './replication/webhook.ts'
import { addUsageCommands } from './access/usage.ts'
import { addTasksCommand } from './tasks/tasks-command.ts'
import { addVolumeCommands } from './volumes/volume-commands.ts'
import { addClockCommands } from './admin/clock.ts'
import { addDefaultsCommands } from './settings/defaults.ts'
import { addAddressCommands } from './endpoint/address-commands.ts'
import { addRehearseCommand } from './rescue/rehearse-command.ts'
import { addEraseCommand } from './undo/erase-command.ts'
import { addUndoCommand } from './undo/undo-command.ts'

export function addOtherCommands(program: Command, surroundings: Surroundings): void {
  addBucketCommands(program, surroundings)
  addUndoCommand(program, surroundings)
  addEraseCommand(program, surroundings)
  addApplyCommand(program, surroundings)
  addWatchCommand(program, surroundings)
  addChunkCommands(program, surroundings)
  addVolumeCommands(program, surroundings)
  addStatusCommands(program, surroundings)
  addDoctorCommand(program, surroundings)
  addMachineCommands(program, surroundings)
  addDiskCommands(program, surroundings)
  addNodeCommands(program, surroundings)
  addGatewayCommands(program, surroundings)
  addClockCommands(program, surroundings)
  addTasksCommand(program, surroundings)
  addDefaultsCommands(program, surroundings)
  addFsckCommand(program, surroundings)
  addBalanceCommands(program, surroundings)
  addMetaCommands(program, surroundings)
  addClusterCommands(program, surroundings)
  addErasureCommands(program, surroundings)
  addScrubCommands(program, surroundings)
  addRepairCommands(program, surroundings)
  addIncidentCommands(program, surroundings)
  addUserCommands(program, surroundings)
  addGroupCommands(program, surroundings)
  addKeyCommands(program, surroundings)
  addPolicyCommands(program, surroundings)
  addSecurityCommands(program, surroundings)
  addTokenCommands(program, surroundings)
  addRoleCommands(program, surroundings)
  addUsageCommands(program, surroundings)
  addReplicationCommands(program, surroundings)
  addArchiveCommands(program, surroundings)
  addTakeoverCommand(program, surroundings)
  addRehearseCommand(program, surroundings)
  addMigrateCommands(program, surroundings)
  addWebhookCommands(program, surroundings)
  addAddressCommands(program, surroundings)
  addAlertCommands(program, surroundings)
  addBenchCommands(program, surroundings)
  addProfileCommands(program, surroundings)
  addCompletionCommand(program, surroundings)
  addHelpCommand(program, surroundings)
}
