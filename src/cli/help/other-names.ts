/**
 * What users of mc, aws s3, rclone, docker and git type, and where it leads. `a|b` stands for either word.
 *
 * A guess runs only if it has one meaning and destroys nothing. Any other gets the command that it may mean.
 */

/** Typed words, and the words that run in their place. */
export const equivalents: Readonly<Record<string, string>> = {
  'bucket|buckets create|make|add|new|mb': 'mb',
  'bucket|buckets ls|list': 'ls',
  mkdir: 'mb',
  upload: 'put',
  download: 'get',
  rewind: 'revert',
  undelete: 'undo',
  'archive points': 'archive ls',
}

const undo = '"holdfast undo BUCKET" brings back deleted and overwritten objects'
const fromArchive = '"holdfast archive get latest BUCKET --into NEW" brings them back from an archive'
const newCluster = '"holdfast server --init" creates a cluster, and "holdfast server" runs a machine of it'

/** Typed words, and what to use. */
export const pointers: Readonly<Record<string, string>> = {
  'recover|recovery|rescue': `${undo}, ${fromArchive}, and "holdfast help recover" covers a lost disk, machine or site`,
  'bucket restore|recover|undelete': `${undo}, also those of a removed bucket`,
  'archive restore|recover': `"holdfast archive get latest BUCKET --into NEW" brings back a bucket, and "holdfast help archive-restore" covers a whole cluster`,
  'trash|deleted': `"holdfast ls --deleted BUCKET" lists what is kept, and ${undo}`,
  'rollback|reset|checkout': `${undo}, and "holdfast revert BUCKET --at TIME" returns them to a time`,
  'history|versions': '"holdfast ls --versions BUCKET" lists versions, and "holdfast undo BUCKET" lists recent deletes',
  'snapshot|snapshots|backups':
    '"holdfast archive add --to DIR" keeps copies of all data, and "holdfast volume snapshot NAME" snapshots a volume',
  'bucket|buckets rm|remove|delete|rb': '"holdfast rb BUCKET" removes an empty bucket',
  rmdir: '"holdfast rb BUCKET" removes an empty bucket',
  'delete|del|deletefile|purge': '"holdfast rm BUCKET/KEY" removes an object, and with -r a prefix',
  'buckets|lsd|lsf|lsl|lsjson|tree|dir': '"holdfast ls" lists buckets, and "holdfast ls -r BUCKET" all objects of one',
  'copy|copyto': '"holdfast cp FROM TO" copies files and objects',
  'move|moveto|rename': '"holdfast mv FROM TO" moves files and objects',
  'push|pipe|rcat': '"holdfast put FILE BUCKET/KEY" stores files or stdin',
  'pull|fetch|clone': '"holdfast get BUCKET/KEY" downloads objects',
  'mirror|rsync': '"holdfast sync FROM TO" makes a destination match its source',
  'head|inspect': '"holdfast stat BUCKET/KEY" describes an object, and "holdfast cat BUCKET/KEY" prints it',
  'size|df': '"holdfast du" shows the size of buckets, and "holdfast status" the free space',
  'presign|link': '"holdfast share BUCKET/KEY" prints a link to an object',
  's3 ls|cp|mv|rm|mb|rb|sync|presign': 'leave out "s3", as in "holdfast ls": "holdfast s3" runs a gateway',
  'ilm|lifecycle': '"holdfast bucket lifecycle BUCKET" shows and sets the rules',
  versioning: '"holdfast bucket versioning BUCKET on" turns it on',
  'anonymous|public': '"holdfast bucket policy BUCKET" shows and sets who may read a bucket',
  'retention|lock': '"holdfast bucket lock --help" explains object lock',
  'encrypt|encryption': '"holdfast bucket encryption BUCKET on" turns it on',
  'event|events': '"holdfast webhook add NAME --url URL" sends events, and "holdfast watch BUCKET" prints them',
  replicate: '"holdfast replication add BUCKET --to REMOTE/BUCKET" copies a bucket to another site',
  'alias|login|configure|config|context|remote':
    '"holdfast profile add NAME --meta HOST:PORT" names a cluster, and "holdfast defaults" shows its settings',
  admin: 'leave out "admin", as in "holdfast user add NAME"; "holdfast status" describes the cluster',
  'info|health|ps|ping|log|logs':
    '"holdfast status" shows the health, and "holdfast doctor" the problems and recent errors',
  'check|verify|heal': '"holdfast fsck" checks every object; repair needs no command',
  'init|start|serve|run': newCluster,
  join: '"holdfast token create" prints the command with which a machine joins',
  'stop|down|restart':
    'end "holdfast server" with Ctrl-C or systemctl; "holdfast machine maintain NAME" announces a longer stop',
  update: '"holdfast upgrade" shows the releases, and rolls one out',
  version:
    '"holdfast --version" prints the release, and "holdfast bucket versioning BUCKET on" keeps versions of objects',
}

/** Within a command such as `user`, each word points to the first of its row that the command has. */
export const relatedVerbs: readonly (readonly string[])[] = [
  ['add', 'create', 'put', 'set', 'new', 'make'],
  ['rm', 'remove', 'revoke', 'delete', 'del', 'destroy'],
  ['show', 'status', 'ls', 'list', 'info', 'inspect', 'describe'],
]

/** A misspelt word never leads to one of these, because a user may run a suggestion without reading its help. */
export const destructive: readonly string[] = [
  ...'rm remove rb erase mv rm-user prune revoke forget uninstall retire cancel'.split(' '),
  ...'replace recover rebuild-index rebuild-identity takeover failover finish drill'.split(' '),
]
