var d=class extends Error{static kind="conclave.ConclaveError";static[Symbol.hasInstance]=wo;name="ConclaveError";reason;code;metadata;retryAfterMs;constructor(u,t={}){super(u,t.cause===void 0?void 0:{cause:t.cause}),this.reason=t.reason??"",this.code=t.code??"",this.metadata=t.metadata??{},this.retryAfterMs=t.retryAfterMs??0}},W=class extends d{static kind="conclave.ConnectionFailed";name="ConnectionFailed";code="UNAVAILABLE"},M0=class extends W{static kind="conclave.TokenUnavailable"},xe=class extends d{static kind="conclave.SignedOut";name="SignedOut";code="UNAUTHENTICATED";constructor(u="the user has signed out"){super(u)}},K=class extends d{static kind="conclave.Closed";name="Closed"},ko=class extends d{static kind="conclave.LockLost";name="LockLost"};var Go=class extends d{static kind="conclave.JobFailed";name="JobFailed"},Co=class extends d{static kind="conclave.JobCancelled";name="JobCancelled"};var Ao=class extends d{static kind="conclave.StreamFailed";name="StreamFailed"},No=class extends d{constructor(t,n){super(`the room no longer has the events after revision ${t}; continue after ${n}`);this.fromRevision=t;this.toRevision=n}fromRevision;toRevision;static kind="conclave.HistoryGap";name="HistoryGap"},Po=class extends Error{static kind="conclave.Reject";static[Symbol.hasInstance]=wo;name="Reject"};function s0(e,u=4096){let t=e instanceof Error?e.message||e.name:String(e);return t.slice(0,new TextEncoder().encodeInto(t,new Uint8Array(u)).read)}function Oo(e){return u=>{if(!(u instanceof e))throw u}}function wo(e){if(typeof e!="object"||e===null)return!1;let u=t=>t&&Object.hasOwn(t,"kind")?t.kind:void 0;for(let t=Object.getPrototypeOf(e);t;t=Object.getPrototypeOf(t))if(t===this.prototype||u(this)&&u(t.constructor)===this.kind)return!0;return!1}var du=class extends d{static kind="conclave.Malformed";name="Malformed";reason="MALFORMED";code="INVALID_ARGUMENT"},w=class extends d{static kind="conclave.FieldInvalid";name="FieldInvalid";reason="FIELD_INVALID";code="INVALID_ARGUMENT"},vu=class extends d{static kind="conclave.NameInvalid";name="NameInvalid";reason="NAME_INVALID";code="INVALID_ARGUMENT"},K0=class extends d{static kind="conclave.TooLarge";name="TooLarge";reason="TOO_LARGE";code="INVALID_ARGUMENT"},bu=class extends d{static kind="conclave.TokenMissing";name="TokenMissing";reason="TOKEN_MISSING";code="UNAUTHENTICATED"},r0=class extends d{static kind="conclave.TokenInvalid";name="TokenInvalid";reason="TOKEN_INVALID";code="UNAUTHENTICATED"},H0=class extends d{static kind="conclave.TokenExpired";name="TokenExpired";reason="TOKEN_EXPIRED";code="UNAUTHENTICATED"},gu=class extends d{static kind="conclave.ScopeMissing";name="ScopeMissing";reason="SCOPE_MISSING";code="PERMISSION_DENIED"},D0=class extends d{static kind="conclave.TokenRevoked";name="TokenRevoked";reason="TOKEN_REVOKED";code="UNAUTHENTICATED"},fu=class extends d{static kind="conclave.ProviderUnavailable";name="ProviderUnavailable";reason="PROVIDER_UNAVAILABLE";code="UNAVAILABLE"},Ru=class extends d{static kind="conclave.ClockSkew";name="ClockSkew";reason="CLOCK_SKEW";code="UNAVAILABLE"},V0=class extends d{static kind="conclave.RoomNotFound";name="RoomNotFound";reason="ROOM_NOT_FOUND";code="NOT_FOUND"},yu=class extends d{static kind="conclave.RoomExists";name="RoomExists";reason="ROOM_EXISTS";code="ALREADY_EXISTS"},hu=class extends d{static kind="conclave.EtagMismatch";name="EtagMismatch";reason="ETAG_MISMATCH";code="ABORTED"},Su=class extends d{static kind="conclave.QueueNotFound";name="QueueNotFound";reason="QUEUE_NOT_FOUND";code="NOT_FOUND"},Eu=class extends d{static kind="conclave.DeliveryUnknown";name="DeliveryUnknown";reason="DELIVERY_UNKNOWN";code="INVALID_ARGUMENT"},_u=class extends d{static kind="conclave.QueueLimit";name="QueueLimit";reason="QUEUE_LIMIT";code="RESOURCE_EXHAUSTED"},xu=class extends d{static kind="conclave.QueueExists";name="QueueExists";reason="QUEUE_EXISTS";code="ALREADY_EXISTS"},Tu=class extends d{static kind="conclave.QueueClosed";name="QueueClosed";reason="QUEUE_CLOSED";code="FAILED_PRECONDITION"},Mu=class extends d{static kind="conclave.QueueFull";name="QueueFull";reason="QUEUE_FULL";code="RESOURCE_EXHAUSTED"},Du=class extends d{static kind="conclave.QueueNotEmpty";name="QueueNotEmpty";reason="QUEUE_NOT_EMPTY";code="FAILED_PRECONDITION"},qu=class extends d{static kind="conclave.ItemNotFound";name="ItemNotFound";reason="ITEM_NOT_FOUND";code="NOT_FOUND"},Iu=class extends d{static kind="conclave.HelloExpected";name="HelloExpected";reason="HELLO_EXPECTED";code="FAILED_PRECONDITION"},Lu=class extends d{static kind="conclave.SequenceInvalid";name="SequenceInvalid";reason="SEQUENCE_INVALID";code="INVALID_ARGUMENT"},ku=class extends d{static kind="conclave.WindowExceeded";name="WindowExceeded";reason="WINDOW_EXCEEDED";code="RESOURCE_EXHAUSTED"},Gu=class extends d{static kind="conclave.OtherRoom";name="OtherRoom";reason="OTHER_ROOM";code="INVALID_ARGUMENT"},Cu=class extends d{static kind="conclave.ResumeTokenInvalid";name="ResumeTokenInvalid";reason="RESUME_TOKEN_INVALID";code="PERMISSION_DENIED"},Au=class extends d{static kind="conclave.Superseded";name="Superseded";reason="SUPERSEDED";code="ABORTED"},J0=class extends d{static kind="conclave.SessionExpired";name="SessionExpired";reason="SESSION_EXPIRED";code="FAILED_PRECONDITION"},v0=class extends d{static kind="conclave.NotApplied";name="NotApplied";reason="NOT_APPLIED";code="ABORTED"},Nu=class extends d{static kind="conclave.SubscriptionLimit";name="SubscriptionLimit";reason="SUBSCRIPTION_LIMIT";code="RESOURCE_EXHAUSTED"},Pu=class extends d{static kind="conclave.CursorAhead";name="CursorAhead";reason="CURSOR_AHEAD";code="OUT_OF_RANGE"},Ou=class extends d{static kind="conclave.NotLeader";name="NotLeader";reason="NOT_LEADER";code="UNAVAILABLE"},wu=class extends d{static kind="conclave.NoLeader";name="NoLeader";reason="NO_LEADER";code="UNAVAILABLE"},Uu=class extends d{static kind="conclave.StaleEpoch";name="StaleEpoch";reason="STALE_EPOCH";code="ABORTED"},q0=class extends d{static kind="conclave.OutcomeUnknown";name="OutcomeUnknown";reason="OUTCOME_UNKNOWN";code="UNAVAILABLE"},b0=class extends d{static kind="conclave.Overloaded";name="Overloaded";reason="OVERLOADED";code="RESOURCE_EXHAUSTED"},Fu=class extends d{static kind="conclave.Draining";name="Draining";reason="DRAINING";code="UNAVAILABLE"},Bu=class extends d{static kind="conclave.Unimplemented";name="Unimplemented";reason="UNIMPLEMENTED";code="UNIMPLEMENTED"},Q0=class extends d{static kind="conclave.Internal";name="Internal";reason="INTERNAL";code="INTERNAL"},Wu=class extends d{static kind="conclave.NotYetAvailable";name="NotYetAvailable";reason="NOT_YET_AVAILABLE";code="FAILED_PRECONDITION"},ju=class extends d{static kind="conclave.DiskFull";name="DiskFull";reason="DISK_FULL";code="RESOURCE_EXHAUSTED"},Ku=class extends d{static kind="conclave.DocumentNotFound";name="DocumentNotFound";reason="DOCUMENT_NOT_FOUND";code="NOT_FOUND"},Hu=class extends d{static kind="conclave.DocumentExists";name="DocumentExists";reason="DOCUMENT_EXISTS";code="ALREADY_EXISTS"},Vu=class extends d{static kind="conclave.DocumentLimit";name="DocumentLimit";reason="DOCUMENT_LIMIT";code="RESOURCE_EXHAUSTED"},Ju=class extends d{static kind="conclave.DocumentTooLarge";name="DocumentTooLarge";reason="DOCUMENT_TOO_LARGE";code="RESOURCE_EXHAUSTED"},Qu=class extends d{static kind="conclave.NeedSync";name="NeedSync";reason="NEED_SYNC";code="FAILED_PRECONDITION"},$u=class extends d{static kind="conclave.UpdateInvalid";name="UpdateInvalid";reason="UPDATE_INVALID";code="INVALID_ARGUMENT"},Yu=class extends d{static kind="conclave.PatchTestFailed";name="PatchTestFailed";reason="PATCH_TEST_FAILED";code="FAILED_PRECONDITION"},zu=class extends d{static kind="conclave.VersionNotFound";name="VersionNotFound";reason="VERSION_NOT_FOUND";code="NOT_FOUND"},Xu=class extends d{static kind="conclave.VersionLimit";name="VersionLimit";reason="VERSION_LIMIT";code="RESOURCE_EXHAUSTED"},Zu=class extends d{static kind="conclave.BlockNotFound";name="BlockNotFound";reason="BLOCK_NOT_FOUND";code="NOT_FOUND"},et=class extends d{static kind="conclave.BlockChanged";name="BlockChanged";reason="BLOCK_CHANGED";code="FAILED_PRECONDITION"},ut=class extends d{static kind="conclave.ParticipantNotFound";name="ParticipantNotFound";reason="PARTICIPANT_NOT_FOUND";code="NOT_FOUND"},tt=class extends d{static kind="conclave.ParticipantNameHeld";name="ParticipantNameHeld";reason="PARTICIPANT_NAME_HELD";code="ALREADY_EXISTS"},nt=class extends d{static kind="conclave.ParticipantLimit";name="ParticipantLimit";reason="PARTICIPANT_LIMIT";code="RESOURCE_EXHAUSTED"},ot=class extends d{static kind="conclave.EntryNotFound";name="EntryNotFound";reason="ENTRY_NOT_FOUND";code="NOT_FOUND"},st=class extends d{static kind="conclave.ConditionFailed";name="ConditionFailed";reason="CONDITION_FAILED";code="ABORTED"},rt=class extends d{static kind="conclave.RevisionTooOld";name="RevisionTooOld";reason="REVISION_TOO_OLD";code="OUT_OF_RANGE"},at=class extends d{static kind="conclave.StateFull";name="StateFull";reason="STATE_FULL";code="RESOURCE_EXHAUSTED"},it=class extends d{static kind="conclave.NotAnInteger";name="NotAnInteger";reason="NOT_AN_INTEGER";code="FAILED_PRECONDITION"},ct=class extends d{static kind="conclave.IntegerOverflow";name="IntegerOverflow";reason="INTEGER_OVERFLOW";code="OUT_OF_RANGE"},pt=class extends d{static kind="conclave.ProjectNotFound";name="ProjectNotFound";reason="PROJECT_NOT_FOUND";code="NOT_FOUND"},lt=class extends d{static kind="conclave.ProjectFull";name="ProjectFull";reason="PROJECT_FULL";code="RESOURCE_EXHAUSTED"},mt=class extends d{static kind="conclave.KeyNotFound";name="KeyNotFound";reason="KEY_NOT_FOUND";code="NOT_FOUND"},dt=class extends d{static kind="conclave.InviteUsed";name="InviteUsed";reason="INVITE_USED";code="FAILED_PRECONDITION"},vt=class extends d{static kind="conclave.RoomKeyLimit";name="RoomKeyLimit";reason="ROOM_KEY_LIMIT";code="RESOURCE_EXHAUSTED"},bt=class extends d{static kind="conclave.SecretNotFound";name="SecretNotFound";reason="SECRET_NOT_FOUND";code="NOT_FOUND"},gt=class extends d{static kind="conclave.SecretLimit";name="SecretLimit";reason="SECRET_LIMIT";code="RESOURCE_EXHAUSTED"},ft=class extends d{static kind="conclave.RoomHasSecrets";name="RoomHasSecrets";reason="ROOM_HAS_SECRETS";code="FAILED_PRECONDITION"},Rt=class extends d{static kind="conclave.ToolkitNotFound";name="ToolkitNotFound";reason="TOOLKIT_NOT_FOUND";code="NOT_FOUND"},yt=class extends d{static kind="conclave.ToolkitNameHeld";name="ToolkitNameHeld";reason="TOOLKIT_NAME_HELD";code="ALREADY_EXISTS"},ht=class extends d{static kind="conclave.ToolNotFound";name="ToolNotFound";reason="TOOL_NOT_FOUND";code="NOT_FOUND"},St=class extends d{static kind="conclave.ToolUnavailable";name="ToolUnavailable";reason="TOOL_UNAVAILABLE";code="UNAVAILABLE"},Et=class extends d{static kind="conclave.ToolFailed";name="ToolFailed";reason="TOOL_FAILED";code="UNKNOWN"},_t=class extends d{static kind="conclave.CallTimeout";name="CallTimeout";reason="CALL_TIMEOUT";code="DEADLINE_EXCEEDED"},xt=class extends d{static kind="conclave.CallCancelled";name="CallCancelled";reason="CALL_CANCELLED";code="CANCELLED"},Tt=class extends d{static kind="conclave.CallLimit";name="CallLimit";reason="CALL_LIMIT";code="RESOURCE_EXHAUSTED"},Mt=class extends d{static kind="conclave.SessionRequired";name="SessionRequired";reason="SESSION_REQUIRED";code="FAILED_PRECONDITION"},Dt=class extends d{static kind="conclave.FileNotFound";name="FileNotFound";reason="FILE_NOT_FOUND";code="NOT_FOUND"},qt=class extends d{static kind="conclave.FileVersionGone";name="FileVersionGone";reason="FILE_VERSION_GONE";code="NOT_FOUND"},It=class extends d{static kind="conclave.PathConflict";name="PathConflict";reason="PATH_CONFLICT";code="ALREADY_EXISTS"},Lt=class extends d{static kind="conclave.FilesFull";name="FilesFull";reason="FILES_FULL";code="RESOURCE_EXHAUSTED"},kt=class extends d{static kind="conclave.UploadNotFound";name="UploadNotFound";reason="UPLOAD_NOT_FOUND";code="NOT_FOUND"},Gt=class extends d{static kind="conclave.UploadMismatch";name="UploadMismatch";reason="UPLOAD_MISMATCH";code="FAILED_PRECONDITION"},Ct=class extends d{static kind="conclave.ObjectStoreUnavailable";name="ObjectStoreUnavailable";reason="OBJECT_STORE_UNAVAILABLE";code="UNAVAILABLE"},At=class extends d{static kind="conclave.FileContentLost";name="FileContentLost";reason="FILE_CONTENT_LOST";code="DATA_LOSS"},Nt=class extends d{static kind="conclave.RecordNotFound";name="RecordNotFound";reason="RECORD_NOT_FOUND";code="NOT_FOUND"},Pt=class extends d{static kind="conclave.RecordExists";name="RecordExists";reason="RECORD_EXISTS";code="ALREADY_EXISTS"},Ot=class extends d{static kind="conclave.RecordLimit";name="RecordLimit";reason="RECORD_LIMIT";code="RESOURCE_EXHAUSTED"},wt=class extends d{static kind="conclave.SqlInvalid";name="SqlInvalid";reason="SQL_INVALID";code="INVALID_ARGUMENT"},Ut=class extends d{static kind="conclave.SqlConstraint";name="SqlConstraint";reason="SQL_CONSTRAINT";code="FAILED_PRECONDITION"},Ft=class extends d{static kind="conclave.SqlLimit";name="SqlLimit";reason="SQL_LIMIT";code="RESOURCE_EXHAUSTED"},$0=class extends d{static kind="conclave.TablesUnavailable";name="TablesUnavailable";reason="TABLES_UNAVAILABLE";code="UNAVAILABLE"},Bt=class extends d{static kind="conclave.SpoolGone";name="SpoolGone";reason="SPOOL_GONE";code="NOT_FOUND"},Wt=class extends d{static kind="conclave.ResultNotKept";name="ResultNotKept";reason="RESULT_NOT_KEPT";code="ALREADY_EXISTS"},jt=class extends d{static kind="conclave.ModelFailed";name="ModelFailed";reason="MODEL_FAILED";code="FAILED_PRECONDITION"},Kt=class extends d{static kind="conclave.MailRefused";name="MailRefused";reason="MAIL_REFUSED";code="FAILED_PRECONDITION"},Ht=class extends d{static kind="conclave.MailDeferred";name="MailDeferred";reason="MAIL_DEFERRED";code="RESOURCE_EXHAUSTED"},Vt=class extends d{static kind="conclave.ArchiveInvalid";name="ArchiveInvalid";reason="ARCHIVE_INVALID";code="INVALID_ARGUMENT"},Jt=class extends d{static kind="conclave.ExportInterrupted";name="ExportInterrupted";reason="EXPORT_INTERRUPTED";code="ABORTED"},Qt=class extends d{static kind="conclave.ContainersUnsupported";name="ContainersUnsupported";reason="CONTAINERS_UNSUPPORTED";code="FAILED_PRECONDITION"},$t=class extends d{static kind="conclave.EngineUnavailable";name="EngineUnavailable";reason="ENGINE_UNAVAILABLE";code="UNAVAILABLE"},Yt=class extends d{static kind="conclave.ImageNotFound";name="ImageNotFound";reason="IMAGE_NOT_FOUND";code="NOT_FOUND"},zt=class extends d{static kind="conclave.ContainerFailed";name="ContainerFailed";reason="CONTAINER_FAILED";code="FAILED_PRECONDITION"},Xt=class extends d{static kind="conclave.ContainerUnreachable";name="ContainerUnreachable";reason="CONTAINER_UNREACHABLE";code="FAILED_PRECONDITION"},Zt=class extends d{static kind="conclave.QuotaExceeded";name="QuotaExceeded";reason="QUOTA_EXCEEDED";code="RESOURCE_EXHAUSTED"},Y0=class extends d{static kind="conclave.RateLimited";name="RateLimited";reason="RATE_LIMITED";code="RESOURCE_EXHAUSTED"},en=class extends d{static kind="conclave.HostChangeRefused";name="HostChangeRefused";reason="HOST_CHANGE_REFUSED";code="FAILED_PRECONDITION"},un=class extends d{static kind="conclave.BackupsUnavailable";name="BackupsUnavailable";reason="BACKUPS_UNAVAILABLE";code="FAILED_PRECONDITION"},tn=class extends d{static kind="conclave.BackupTaskRunning";name="BackupTaskRunning";reason="BACKUP_TASK_RUNNING";code="FAILED_PRECONDITION"},nn=class extends d{static kind="conclave.StreamNotFound";name="StreamNotFound";reason="STREAM_NOT_FOUND";code="NOT_FOUND"},on=class extends d{static kind="conclave.StreamClosed";name="StreamClosed";reason="STREAM_CLOSED";code="FAILED_PRECONDITION"},sn=class extends d{static kind="conclave.JobNotFound";name="JobNotFound";reason="JOB_NOT_FOUND";code="NOT_FOUND"},rn=class extends d{static kind="conclave.JobEnded";name="JobEnded";reason="JOB_ENDED";code="FAILED_PRECONDITION"},z0=class extends d{static kind="conclave.TrashEntryNotFound";name="TrashEntryNotFound";reason="TRASH_ENTRY_NOT_FOUND";code="NOT_FOUND"},an=class extends d{static kind="conclave.DeletionLocked";name="DeletionLocked";reason="DELETION_LOCKED";code="FAILED_PRECONDITION"},Te=new Map([["MALFORMED",du],["FIELD_INVALID",w],["NAME_INVALID",vu],["TOO_LARGE",K0],["TOKEN_MISSING",bu],["TOKEN_INVALID",r0],["TOKEN_EXPIRED",H0],["SCOPE_MISSING",gu],["TOKEN_REVOKED",D0],["PROVIDER_UNAVAILABLE",fu],["CLOCK_SKEW",Ru],["ROOM_NOT_FOUND",V0],["ROOM_EXISTS",yu],["ETAG_MISMATCH",hu],["QUEUE_NOT_FOUND",Su],["DELIVERY_UNKNOWN",Eu],["QUEUE_LIMIT",_u],["QUEUE_EXISTS",xu],["QUEUE_CLOSED",Tu],["QUEUE_FULL",Mu],["QUEUE_NOT_EMPTY",Du],["ITEM_NOT_FOUND",qu],["HELLO_EXPECTED",Iu],["SEQUENCE_INVALID",Lu],["WINDOW_EXCEEDED",ku],["OTHER_ROOM",Gu],["RESUME_TOKEN_INVALID",Cu],["SUPERSEDED",Au],["SESSION_EXPIRED",J0],["NOT_APPLIED",v0],["SUBSCRIPTION_LIMIT",Nu],["CURSOR_AHEAD",Pu],["NOT_LEADER",Ou],["NO_LEADER",wu],["STALE_EPOCH",Uu],["OUTCOME_UNKNOWN",q0],["OVERLOADED",b0],["DRAINING",Fu],["UNIMPLEMENTED",Bu],["INTERNAL",Q0],["NOT_YET_AVAILABLE",Wu],["DISK_FULL",ju],["DOCUMENT_NOT_FOUND",Ku],["DOCUMENT_EXISTS",Hu],["DOCUMENT_LIMIT",Vu],["DOCUMENT_TOO_LARGE",Ju],["NEED_SYNC",Qu],["UPDATE_INVALID",$u],["PATCH_TEST_FAILED",Yu],["VERSION_NOT_FOUND",zu],["VERSION_LIMIT",Xu],["BLOCK_NOT_FOUND",Zu],["BLOCK_CHANGED",et],["PARTICIPANT_NOT_FOUND",ut],["PARTICIPANT_NAME_HELD",tt],["PARTICIPANT_LIMIT",nt],["ENTRY_NOT_FOUND",ot],["CONDITION_FAILED",st],["REVISION_TOO_OLD",rt],["STATE_FULL",at],["NOT_AN_INTEGER",it],["INTEGER_OVERFLOW",ct],["PROJECT_NOT_FOUND",pt],["PROJECT_FULL",lt],["KEY_NOT_FOUND",mt],["INVITE_USED",dt],["ROOM_KEY_LIMIT",vt],["SECRET_NOT_FOUND",bt],["SECRET_LIMIT",gt],["ROOM_HAS_SECRETS",ft],["TOOLKIT_NOT_FOUND",Rt],["TOOLKIT_NAME_HELD",yt],["TOOL_NOT_FOUND",ht],["TOOL_UNAVAILABLE",St],["TOOL_FAILED",Et],["CALL_TIMEOUT",_t],["CALL_CANCELLED",xt],["CALL_LIMIT",Tt],["SESSION_REQUIRED",Mt],["FILE_NOT_FOUND",Dt],["FILE_VERSION_GONE",qt],["PATH_CONFLICT",It],["FILES_FULL",Lt],["UPLOAD_NOT_FOUND",kt],["UPLOAD_MISMATCH",Gt],["OBJECT_STORE_UNAVAILABLE",Ct],["FILE_CONTENT_LOST",At],["RECORD_NOT_FOUND",Nt],["RECORD_EXISTS",Pt],["RECORD_LIMIT",Ot],["SQL_INVALID",wt],["SQL_CONSTRAINT",Ut],["SQL_LIMIT",Ft],["TABLES_UNAVAILABLE",$0],["SPOOL_GONE",Bt],["RESULT_NOT_KEPT",Wt],["MODEL_FAILED",jt],["MAIL_REFUSED",Kt],["MAIL_DEFERRED",Ht],["ARCHIVE_INVALID",Vt],["EXPORT_INTERRUPTED",Jt],["CONTAINERS_UNSUPPORTED",Qt],["ENGINE_UNAVAILABLE",$t],["IMAGE_NOT_FOUND",Yt],["CONTAINER_FAILED",zt],["CONTAINER_UNREACHABLE",Xt],["QUOTA_EXCEEDED",Zt],["RATE_LIMITED",Y0],["HOST_CHANGE_REFUSED",en],["BACKUPS_UNAVAILABLE",un],["BACKUP_TASK_RUNNING",tn],["STREAM_NOT_FOUND",nn],["STREAM_CLOSED",on],["JOB_NOT_FOUND",sn],["JOB_ENDED",rn],["TRASH_ENTRY_NOT_FOUND",z0],["DELETION_LOCKED",an]]);var Uo=Uint8Array.prototype.setFromBase64;function L0(e){let u=e.length,t=u-(u+3>>2);(u&3)==0&&e[u-1]=="="&&(t-=e[u-2]=="="?2:1);let n=new Uint8Array(t),o=-1;if(Uo)try{let s=Uo.call(n,e);s.read==u&&(o=s.written)}catch{}return o<0&&(o=B1(n,e)),o==t?n:n.subarray(0,o)}function B1(e,u){let t=j1(),n=0,o=0,s,r=0;for(let a=0;a<u.length;a++){if(s=t[u.charCodeAt(a)],s===void 0)switch(u[a]){case"=":o=0;case`
`:case"\r":case"	":case" ":continue;default:throw Error("invalid base64 string")}switch(o){case 0:r=s,o=1;break;case 1:e[n++]=r<<2|(s&48)>>4,r=s,o=2;break;case 2:e[n++]=(r&15)<<4|(s&60)>>2,r=s,o=3;break;case 3:e[n++]=(r&3)<<6|s,o=0;break}}if(o==1)throw Error("invalid base64 string");return n}var Fo=Uint8Array.prototype.toBase64,W1={std:{alphabet:"base64",omitPadding:!1},std_raw:{alphabet:"base64",omitPadding:!0},url:{alphabet:"base64url",omitPadding:!0}};function Wo(e,u="std"){if(Fo)return Fo.call(e,W1[u]);let t=jo(u),n=u=="std",o="",s=0,r,a=0;for(let i=0;i<e.length;i++)switch(r=e[i],s){case 0:o+=t[r>>2],a=(r&3)<<4,s=1;break;case 1:o+=t[a|r>>4],a=(r&15)<<2,s=2;break;case 2:o+=t[a|r>>6],o+=t[r&63],s=0;break}return s&&(o+=t[a],n&&(o+="=",s==1&&(o+="="))),o}var Me,Bo,I0;function jo(e){return Me||(Me="ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/".split(""),Bo=Me.slice(0,-2).concat("-","_")),e=="url"?Bo:Me}function j1(){if(!I0){I0=[];let e=jo("std");for(let u=0;u<e.length;u++)I0[e[u].charCodeAt(0)]=u;I0[45]=e.indexOf("+"),I0[95]=e.indexOf("/")}return I0}function Z(e){let u=!1,t=[];for(let n=0;n<e.length;n++){let o=e.charAt(n);switch(o){case"_":u=!0;break;case"0":case"1":case"2":case"3":case"4":case"5":case"6":case"7":case"8":case"9":t.push(o),u=!1;break;default:u&&(u=!1,o=o.toUpperCase()),t.push(o);break}}return t.join("")}function Ko(e){return e.replace(/[A-Z]/g,u=>"_"+u.toLowerCase())}var K1=new Set(["constructor","toString","toJSON","valueOf"]);function k0(e){return K1.has(e)?e+"$":e}function Vo(){let e=this.buf,u=this.pos,t=0,n=0;for(let s=0;s<28;s+=7){let r=e[u++];if(t|=(r&127)<<s,(r&128)==0){this.pos=u,this.assertBounds(),this.varint64Lo=t,this.varint64Hi=n;return}}let o=e[u++];if(t|=(o&15)<<28,n=(o&112)>>4,(o&128)==0){this.pos=u,this.assertBounds(),this.varint64Lo=t,this.varint64Hi=n;return}for(let s=3;s<=31;s+=7){let r=e[u++];if(n|=(r&127)<<s,(r&128)==0){this.pos=u,this.assertBounds(),this.varint64Lo=t,this.varint64Hi=n;return}}throw new Error("invalid varint")}var De=4294967296;function cn(e){let u=e[0]==="-";u&&(e=e.slice(1));let t=1e6,n=0,o=0;function s(r,a){let i=Number(e.slice(r,a));o*=t,n=n*t+i,n>=De&&(o=o+(n/De|0),n=n%De)}return s(-24,-18),s(-18,-12),s(-12,-6),s(-6),u?Qo(n,o):ln(n,o)}function Jo(e,u){let t=ln(e,u),n=t.hi&2147483648;n&&(t=Qo(t.lo,t.hi));let o=pn(t.lo,t.hi);return n?"-"+o:o}function pn(e,u){if({lo:e,hi:u}=H1(e,u),u<=2097151)return String(De*u+e);let t=e&16777215,n=(e>>>24|u<<8)&16777215,o=u>>16&65535,s=t+n*6777216+o*6710656,r=n+o*8147497,a=o*2,i=1e7;return s>=i&&(r+=Math.floor(s/i),s%=i),r>=i&&(a+=Math.floor(r/i),r%=i),a.toString()+Ho(r)+Ho(s)}function H1(e,u){return{lo:e>>>0,hi:u>>>0}}function ln(e,u){return{lo:e|0,hi:u|0}}function Qo(e,u){return u=~u,e?e=~e+1:u+=1,ln(e,u)}var Ho=e=>{let u=String(e);return"0000000".slice(u.length)+u};function $o(e,u){if(e>>>0<128){u.push(e);return}if(e>=0){for(;e>127;)u.push(e&127|128),e=e>>>7;u.push(e)}else{for(let t=0;t<9;t++)u.push(e&127|128),e=e>>7;u.push(1)}}function Yo(){let e=this.buf[this.pos++];if((e&128)===0)return this.assertBounds(),e;let u=e&127;if(e=this.buf[this.pos++],u|=(e&127)<<7,(e&128)===0)return this.assertBounds(),u;if(e=this.buf[this.pos++],u|=(e&127)<<14,(e&128)===0)return this.assertBounds(),u;if(e=this.buf[this.pos++],u|=(e&127)<<21,(e&128)===0)return this.assertBounds(),u;e=this.buf[this.pos++],u|=(e&15)<<28;for(let t=5;(e&128)!==0&&t<10;t++)e=this.buf[this.pos++];if((e&128)!==0)throw new Error("invalid varint");return this.assertBounds(),u>>>0}var _=V1();function V1(){let e=new DataView(new ArrayBuffer(8));if(typeof BigInt=="function"&&typeof e.getBigInt64=="function"&&typeof e.getBigUint64=="function"&&typeof e.setBigInt64=="function"&&typeof e.setBigUint64=="function"&&(!!globalThis.Deno||!!globalThis.Bun||typeof process!="object"||typeof process.env!="object"||process.env.BUF_BIGINT_DISABLE!=="1")){let t=BigInt("-9223372036854775808"),n=BigInt("9223372036854775807"),o=BigInt("0"),s=BigInt("18446744073709551615");return{zero:BigInt(0),supported:!0,parse(r){let a=typeof r=="bigint"?r:BigInt(r);if(a>n||a<t)throw new Error(`invalid int64: ${r}`);return a},uParse(r){let a=typeof r=="bigint"?r:BigInt(r);if(a>s||a<o)throw new Error(`invalid uint64: ${r}`);return a},enc(r){return e.setBigInt64(0,this.parse(r),!0),{lo:e.getInt32(0,!0),hi:e.getInt32(4,!0)}},uEnc(r){return e.setBigInt64(0,this.uParse(r),!0),{lo:e.getInt32(0,!0),hi:e.getInt32(4,!0)}},dec(r,a){return e.setInt32(0,r,!0),e.setInt32(4,a,!0),e.getBigInt64(0,!0)},uDec(r,a){return e.setInt32(0,r,!0),e.setInt32(4,a,!0),e.getBigUint64(0,!0)}}}return{zero:"0",supported:!1,parse(t){return typeof t!="string"&&(t=t.toString()),zo(t),t},uParse(t){return typeof t!="string"&&(t=t.toString()),Xo(t),t},enc(t){return typeof t!="string"&&(t=t.toString()),zo(t),cn(t)},uEnc(t){return typeof t!="string"&&(t=t.toString()),Xo(t),cn(t)},dec(t,n){return Jo(t,n)},uDec(t,n){return pn(t,n)}}}function zo(e){if(!/^-?[0-9]+$/.test(e))throw new Error("invalid int64: "+e)}function Xo(e){if(!/^[0-9]+$/.test(e))throw new Error("invalid uint64: "+e)}var p;(function(e){e[e.DOUBLE=1]="DOUBLE",e[e.FLOAT=2]="FLOAT",e[e.INT64=3]="INT64",e[e.UINT64=4]="UINT64",e[e.INT32=5]="INT32",e[e.FIXED64=6]="FIXED64",e[e.FIXED32=7]="FIXED32",e[e.BOOL=8]="BOOL",e[e.STRING=9]="STRING",e[e.BYTES=12]="BYTES",e[e.UINT32=13]="UINT32",e[e.SFIXED32=15]="SFIXED32",e[e.SFIXED64=16]="SFIXED64",e[e.SINT32=17]="SINT32",e[e.SINT64=18]="SINT64"})(p||(p={}));function F(e,u){switch(e){case p.STRING:return"";case p.BOOL:return!1;case p.DOUBLE:case p.FLOAT:return 0;case p.INT64:case p.UINT64:case p.SFIXED64:case p.FIXED64:case p.SINT64:return u?"0":_.zero;case p.BYTES:return new Uint8Array(0);default:return 0}}function Zo(e,u){switch(e){case p.BOOL:return u===!1;case p.STRING:return u==="";case p.BYTES:return u instanceof Uint8Array&&!u.byteLength;case p.DOUBLE:case p.FLOAT:return Object.is(u,0);default:return u==0}}var es=2,A=Symbol.for("reflect unsafe local");function us(e,u){let t=e[u.localName].case;return t===void 0?t:u.fields.find(n=>n.localName===t)}function ts(e,u){let t=u.localName;if(u.oneof)return e[u.oneof.localName].case===t;if(u.presence!=es)return e[t]!==void 0&&Object.prototype.hasOwnProperty.call(e,t);switch(u.fieldKind){case"list":return e[t].length>0;case"map":return Object.keys(e[t]).length>0;case"scalar":return!Zo(u.scalar,e[t]);case"enum":return e[t]!==u.enum.values[0].number}throw new Error("message field with implicit presence")}function g0(e,u){return Object.prototype.hasOwnProperty.call(e,u)&&e[u]!==void 0}function ns(e,u){if(u.oneof){let t=e[u.oneof.localName];return t.case===u.localName?t.value:void 0}return e[u.localName]}function os(e,u,t){u.oneof?e[u.oneof.localName]={case:u.localName,value:t}:e[u.localName]=t}function B(e,u,t){u==="__proto__"?Object.defineProperty(e,"__proto__",{value:t,writable:!0,enumerable:!0,configurable:!0}):e[u]=t}function ss(e,u){return Object.prototype.hasOwnProperty.call(e,u)?e[u]:void 0}function rs(e,u){let t=u.localName;if(u.oneof){let n=u.oneof.localName;e[n].case===t&&(e[n]={case:void 0})}else if(u.presence!=es)delete e[t];else switch(u.fieldKind){case"map":e[t]={};break;case"list":e[t]=[];break;case"enum":e[t]=u.enum.values[0].number;break;case"scalar":e[t]=F(u.scalar,u.longAsString);break}}function X0(e){for(let u of e.field)g0(u,"jsonName")||(u.jsonName=Z(u.name));e.nestedType.forEach(X0)}function as(e,u){let t=e.values.find(n=>n.name===u);if(!t)throw new Error(`cannot parse ${e} default value: ${u}`);return t.number}function is(e,u){switch(e){case p.STRING:return u;case p.BYTES:{let t=J1(u);if(t===!1)throw new Error(`cannot parse ${p[e]} default value: ${u}`);return t}case p.INT64:case p.SFIXED64:case p.SINT64:return _.parse(u);case p.UINT64:case p.FIXED64:return _.uParse(u);case p.DOUBLE:case p.FLOAT:switch(u){case"inf":return Number.POSITIVE_INFINITY;case"-inf":return Number.NEGATIVE_INFINITY;case"nan":return Number.NaN;default:return parseFloat(u)}case p.BOOL:return u==="true";case p.INT32:case p.UINT32:case p.SINT32:case p.FIXED32:case p.SFIXED32:return parseInt(u,10)}}function J1(e){let u=[],t={tail:e,c:"",next(){return this.tail.length==0?!1:(this.c=this.tail[0],this.tail=this.tail.substring(1),!0)},take(n){if(this.tail.length>=n){let o=this.tail.substring(0,n);return this.tail=this.tail.substring(n),o}return!1}};for(;t.next();)switch(t.c){case"\\":if(t.next())switch(t.c){case"\\":u.push(t.c.charCodeAt(0));break;case"b":u.push(8);break;case"f":u.push(12);break;case"n":u.push(10);break;case"r":u.push(13);break;case"t":u.push(9);break;case"v":u.push(11);break;case"0":case"1":case"2":case"3":case"4":case"5":case"6":case"7":{let n=t.c,o=t.take(2);if(o===!1)return!1;let s=parseInt(n+o,8);if(Number.isNaN(s))return!1;u.push(s);break}case"x":{let n=t.c,o=t.take(2);if(o===!1)return!1;let s=parseInt(n+o,16);if(Number.isNaN(s))return!1;u.push(s);break}case"u":{let n=t.c,o=t.take(4);if(o===!1)return!1;let s=parseInt(n+o,16);if(Number.isNaN(s))return!1;let r=new Uint8Array(4);new DataView(r.buffer).setInt32(0,s,!0),u.push(r[0],r[1],r[2],r[3]);break}case"U":{let n=t.c,o=t.take(8);if(o===!1)return!1;let s=_.uEnc(n+o),r=new Uint8Array(8),a=new DataView(r.buffer);a.setInt32(0,s.lo,!0),a.setInt32(4,s.hi,!0),u.push(r[0],r[1],r[2],r[3],r[4],r[5],r[6],r[7]);break}}break;default:u.push(t.c.charCodeAt(0))}return new Uint8Array(u)}function*qe(e){switch(e.kind){case"file":for(let u of e.messages)yield u,yield*qe(u);yield*e.enums,yield*e.services,yield*e.extensions;break;case"message":for(let u of e.nestedMessages)yield u,yield*qe(u);yield*e.nestedEnums,yield*e.nestedExtensions;break}}var mn;function Q1(e){var u;mn=Object.assign(Object.assign({},e),{encodeUtf8Into:(u=e.encodeUtf8Into)!==null&&u!==void 0?u:dn(e.encodeUtf8.bind(e))})}function Z0(){if(!mn){let e=globalThis;if(!e.TextEncoder||!e.TextDecoder)throw new Error("encoding API missing: install TextEncoder and TextDecoder on globalThis");let u=new e.TextEncoder,t=new e.TextDecoder("utf-8",{ignoreBOM:!0}),n,o={encodeUtf8(r){return u.encode(r)},decodeUtf8(r,a){return a?(n||(n=new e.TextDecoder("utf-8",{fatal:!0,ignoreBOM:!0})),n.decode(r)):t.decode(r)},checkUtf8(r){try{return encodeURIComponent(r),!0}catch{return!1}}};u.encodeInto&&(o.encodeUtf8Into=u.encodeInto.bind(u));let s=String.prototype.isWellFormed;s&&(o.checkUtf8=r=>s.call(r)),Q1(o)}return mn}function dn(e){return(u,t)=>{let n=e(u);return t.set(n),{written:n.byteLength}}}var x;(function(e){e[e.Varint=0]="Varint",e[e.Bit64=1]="Bit64",e[e.LengthDelimited=2]="LengthDelimited",e[e.StartGroup=3]="StartGroup",e[e.EndGroup=4]="EndGroup",e[e.Bit32=5]="Bit32"})(x||(x={}));var gn=4294967295,fn=2147483647,Rn=-2147483648,f0=class{constructor(u){this.stackPos=[],this.encodeUtf8Into=u?dn(u):Z0().encodeUtf8Into,this.buffer=ps,this.viewCache=Y1,this.pos=0}ensureCapacity(u){let t=this.pos+u;if(t>this.buffer.length){let n=this.buffer.length||$1;for(;n<t;)n*=2;let o=new Uint8Array(n);this.pos>0&&o.set(this.buffer),this.buffer=o}}view(){let u=this.buffer,t=this.viewCache;if(t.byteLength===u.byteLength)return t;let n=new DataView(u.buffer);return this.viewCache=n,n}finish(){let u=this.buffer.slice(0,this.pos);return this.pos=0,this.stackPos=[],u}fork(){return this.stackPos.push(this.pos),this.ensureCapacity(ee),this.buffer[this.pos++]=0,this}join(){let u=this.stackPos.pop();if(u===void 0)throw new Error("invalid state, fork stack empty");let t=this.pos-u-ee,n=vn(t);return n>ee&&(this.ensureCapacity(n-ee),this.buffer.copyWithin(u+n,u+ee,this.pos)),this.pos=u,this.uint32(t),this.pos+=t,this}tag(u,t){return this.uint32((u<<3|t)>>>0)}raw(u){return this.ensureCapacity(u.length),this.buffer.set(u,this.pos),this.pos+=u.length,this}uint32(u){if(cs(u),this.ensureCapacity(5),u<128)return this.buffer[this.pos++]=u,this;for(;u>127;)this.buffer[this.pos++]=u&127|128,u>>>=7;return this.buffer[this.pos++]=u,this}int32(u){if(bn(u),u>=0)return this.uint32(u);this.ensureCapacity(10);for(let t=0;t<9;t++)this.buffer[this.pos++]=u&127|128,u>>=7;return this.buffer[this.pos++]=1,this}bool(u){return this.ensureCapacity(1),this.buffer[this.pos++]=u?1:0,this}bytes(u){return this.uint32(u.byteLength),this.raw(u)}string(u){typeof u!="string"&&(u=String(u));let t=u.length;if(t<=ls){this.ensureCapacity(t+1);let i=this.buffer,c=this.pos;i[c++]=t;let l=0;for(;l<t;l++){let f=u.charCodeAt(l);if(f>127)break;i[c++]=f}if(l==t)return this.pos=c,this}this.ensureCapacity(t*3+5);let n=vn(t),o=this.buffer,s=this.pos,{written:r}=this.encodeUtf8Into(u,o.subarray(s+n)),a=vn(r);return a!=n&&o.copyWithin(s+a,s+n,s+n+r),this.uint32(r),this.pos+=r,this}float(u){return z1(u),this.ensureCapacity(4),this.view().setFloat32(this.pos,u,!0),this.pos+=4,this}double(u){return this.ensureCapacity(8),this.view().setFloat64(this.pos,u,!0),this.pos+=8,this}fixed32(u){return cs(u),this.ensureCapacity(4),this.view().setUint32(this.pos,u,!0),this.pos+=4,this}sfixed32(u){return bn(u),this.ensureCapacity(4),this.view().setInt32(this.pos,u,!0),this.pos+=4,this}sint32(u){return bn(u),this.uint32((u<<1^u>>31)>>>0)}sfixed64(u){let t=_.enc(u);this.ensureCapacity(8);let n=this.view();return n.setInt32(this.pos,t.lo,!0),n.setInt32(this.pos+4,t.hi,!0),this.pos+=8,this}fixed64(u){let t=_.uEnc(u);this.ensureCapacity(8);let n=this.view();return n.setInt32(this.pos,t.lo,!0),n.setInt32(this.pos+4,t.hi,!0),this.pos+=8,this}int64(u){let t=_.enc(u);return this.writeVarint64(t.lo,t.hi)}sint64(u){let t=_.enc(u),n=t.hi>>31,o=t.lo<<1^n,s=(t.hi<<1|t.lo>>>31)^n;return this.writeVarint64(o,s)}uint64(u){let t=_.uEnc(u);return this.writeVarint64(t.lo,t.hi)}writeVarint64(u,t){this.ensureCapacity(10);let n=this.buffer,o=this.pos;for(let a=0;a<28;a=a+7){let i=u>>>a,c=!(!(i>>>7)&&t==0);if(n[o++]=(c?i|128:i)&255,!c)return this.pos=o,this}let s=u>>>28&15|(t&7)<<4,r=t>>3!=0;if(n[o++]=(r?s|128:s)&255,!r)return this.pos=o,this;for(let a=3;a<31;a=a+7){let i=t>>>a,c=!!(i>>>7);if(n[o++]=(c?i|128:i)&255,!c)return this.pos=o,this}return n[o++]=t>>>31&1,this.pos=o,this}},$1=128,ee=1,ps=new Uint8Array(0),Y1=new DataView(ps.buffer),ls=32;function vn(e){return e<128?1:e<16384?2:e<2097152?3:e<268435456?4:5}var H=class{constructor(u,t=Z0().decodeUtf8){this.decodeUtf8=t,this.varint64Lo=0,this.varint64Hi=0,this.varint64=Vo,this.uint32=Yo,this.buf=u,this.len=u.length,this.pos=0,this.view=new DataView(u.buffer,u.byteOffset,u.byteLength)}tag(){let u=this.pos,t=this.uint32(),n=this.pos-u;if(n>5||n==5&&this.buf[this.pos-1]>15)throw new Error("illegal tag: varint overflows uint32");let o=t>>>3,s=t&7;if(o<=0||s>5)throw new Error("illegal tag: field no "+o+" wire type "+s);return[o,s]}skip(u,t,n=100){let o=this.pos;switch(u){case x.Varint:for(;this.buf[this.pos++]&128;);break;case x.Bit64:this.pos+=4;case x.Bit32:this.pos+=4;break;case x.LengthDelimited:let s=this.uint32();this.pos+=s;break;case x.StartGroup:if(n<=0)throw new Error("maximum recursion depth reached");for(;;){let[r,a]=this.tag();if(a===x.EndGroup){if(t!==void 0&&r!==t)throw new Error("invalid end group tag");break}this.skip(a,r,n-1)}break;default:throw new Error("cant skip wire type "+u)}return this.assertBounds(),this.buf.subarray(o,this.pos)}assertBounds(){if(this.pos>this.len)throw new RangeError("premature EOF")}int32(){return this.uint32()|0}sint32(){let u=this.uint32();return u>>>1^-(u&1)}int64(){return this.varint64(),_.dec(this.varint64Lo,this.varint64Hi)}uint64(){return this.varint64(),_.uDec(this.varint64Lo,this.varint64Hi)}sint64(){this.varint64();let u=this.varint64Lo,t=this.varint64Hi,n=-(u&1);return u=(u>>>1|(t&1)<<31)^n,t=t>>>1^n,_.dec(u,t)}bool(){let u=this.buf[this.pos];return u<128?(this.pos++,u!==0):(this.varint64(),this.varint64Lo!==0||this.varint64Hi!==0)}fixed32(){return this.view.getUint32((this.pos+=4)-4,!0)}sfixed32(){return this.view.getInt32((this.pos+=4)-4,!0)}fixed64(){return _.uDec(this.sfixed32(),this.sfixed32())}sfixed64(){return _.dec(this.sfixed32(),this.sfixed32())}float(){return this.view.getFloat32((this.pos+=4)-4,!0)}double(){return this.view.getFloat64((this.pos+=8)-8,!0)}bytes(){let u=this.uint32(),t=this.pos;return this.pos+=u,this.assertBounds(),this.buf.subarray(t,t+u)}string(u){let t=this.uint32(),n=this.pos;this.pos+=t,this.assertBounds();let o=this.buf;if(t<=ls){let s=new Array(t);for(let r=0;r<t;r++){let a=o[n+r];if(a>127)return this.decodeUtf8(o.subarray(n,this.pos),u);s[r]=a}return String.fromCharCode.apply(String,s)}return this.decodeUtf8(o.subarray(n,this.pos),u)}};function bn(e){if(typeof e=="string")e=Number(e);else if(typeof e!="number")throw new Error("invalid int32: "+typeof e);if(!Number.isInteger(e)||e>fn||e<Rn)throw new Error("invalid int32: "+e)}function cs(e){if(typeof e=="string")e=Number(e);else if(typeof e!="number")throw new Error("invalid uint32: "+typeof e);if(!Number.isInteger(e)||e>gn||e<0)throw new Error("invalid uint32: "+e)}function z1(e){if(typeof e=="string"){let u=e;if(e=Number(e),Number.isNaN(e)&&u!=="NaN")throw new Error("invalid float32: "+u)}else if(typeof e!="number")throw new Error("invalid float32: "+typeof e);if(!Number.isFinite(Math.fround(e))&&Number.isFinite(e))throw new Error("invalid float32: "+e)}function Ie(e,u){return X1([e,u])}function X1(e,u){let t=Z1();if(!e.length)return t;if("$typeName"in e[0]&&e[0].$typeName=="google.protobuf.FileDescriptorSet"){for(let n of e[0].file)u?.(n),bs(n,t);return t}if("$typeName"in e[0]){let r=function(a){let i=[];for(let c of a.dependency){if(t.getFile(c)!=null||s.has(c))continue;let l=o(c);if(!l)throw new Error(`Unable to resolve ${c}, imported by ${a.name}`);"kind"in l?t.addFile(l,!1,!0):(s.add(l.name),i.push(l))}return i.concat(...i.map(r))},n=e[0],o=e[1],s=new Set;for(let a of[n,...r(n)].reverse())u?.(a),bs(a,t)}else for(let n of e)for(let o of n.files)t.addFile(o);return t}function Z1(){let e=new Map,u=new Map,t=new Map;return{kind:"registry",types:e,extendees:u,[Symbol.iterator](){return e.values()},get files(){return t.values()},addFile(n,o,s){if(t.set(n.proto.name,n),!o)for(let r of qe(n))this.add(r);if(s)for(let r of n.dependencies)this.addFile(r,o,s)},add(n){if(n.kind=="extension"){let o=u.get(n.extendee.typeName);o||u.set(n.extendee.typeName,o=new Map),o.set(n.number,n)}e.set(n.typeName,n)},get(n){return e.get(n)},getFile(n){return t.get(n)},getMessage(n){let o=e.get(n);return o?.kind=="message"?o:void 0},getEnum(n){let o=e.get(n);return o?.kind=="enum"?o:void 0},getExtension(n){let o=e.get(n);return o?.kind=="extension"?o:void 0},getExtensionFor(n,o){var s;return(s=u.get(n.typeName))===null||s===void 0?void 0:s.get(o)},getService(n){let o=e.get(n);return o?.kind=="service"?o:void 0}}}var ei=998,ui=999,ti=9999,ni=9,te=10,ue=11,oi=12,ms=14,_n=3,si=2,ds=1,ri=0,yn=1,vs=2,ai=3,ii=1,ci=2,pi=1,li=2;var mi=1002,fs={998:{fieldPresence:1,enumType:2,repeatedFieldEncoding:2,utf8Validation:3,messageEncoding:1,jsonFormat:2,enforceNamingStyle:2,defaultSymbolVisibility:1,enforceProtoLimits:1},999:{fieldPresence:2,enumType:1,repeatedFieldEncoding:1,utf8Validation:2,messageEncoding:1,jsonFormat:1,enforceNamingStyle:2,defaultSymbolVisibility:1,enforceProtoLimits:1},1e3:{fieldPresence:1,enumType:1,repeatedFieldEncoding:1,utf8Validation:2,messageEncoding:1,jsonFormat:1,enforceNamingStyle:2,defaultSymbolVisibility:1,enforceProtoLimits:1},1001:{fieldPresence:1,enumType:1,repeatedFieldEncoding:1,utf8Validation:2,messageEncoding:1,jsonFormat:1,enforceNamingStyle:1,defaultSymbolVisibility:2,enforceProtoLimits:1},1002:{fieldPresence:1,enumType:1,repeatedFieldEncoding:1,utf8Validation:2,messageEncoding:1,jsonFormat:1,enforceNamingStyle:3,defaultSymbolVisibility:4,enforceProtoLimits:2}};function bs(e,u){var t,n;let o={kind:"file",proto:e,deprecated:(n=(t=e.options)===null||t===void 0?void 0:t.deprecated)!==null&&n!==void 0?n:!1,edition:gi(e),name:e.name.replace(/\.proto$/,""),dependencies:fi(e,u),enums:[],messages:[],extensions:[],services:[],toString(){return`file ${e.name}`}},s=new Map,r={get(a){return s.get(a)},add(a){var i;V(((i=a.proto.options)===null||i===void 0?void 0:i.mapEntry)===!0),s.set(a.typeName,a)}};for(let a of e.enumType)Rs(a,o,void 0,u);for(let a of e.messageType)ys(a,o,void 0,u,r);for(let a of e.service)di(a,o,u);hn(o,u);for(let a of s.values())Sn(a,u,r);for(let a of o.messages)Sn(a,u,r),hn(a,u);u.addFile(o,!0)}function hn(e,u){switch(e.kind){case"file":for(let t of e.proto.extension){let n=En(t,e,u);e.extensions.push(n),u.add(n)}break;case"message":for(let t of e.proto.extension){let n=En(t,e,u);e.nestedExtensions.push(n),u.add(n)}for(let t of e.nestedMessages)hn(t,u);break}}function Sn(e,u,t){let n=e.proto.oneofDecl.map(s=>bi(s,e)),o=new Set;for(let s of e.proto.field){let r=Si(s,n),a=En(s,e,u,r,t);e.fields.push(a),e.field[a.localName]=a,r===void 0?e.members.push(a):(r.fields.push(a),o.has(r)||(o.add(r),e.members.push(r)))}for(let s of n.filter(r=>o.has(r)))e.oneofs.push(s);for(let s of e.nestedMessages)Sn(s,u,t)}function Rs(e,u,t,n){var o,s,r,a,i,c,l,f,y;let E=Ri(e.name,e.value),h={kind:"enum",proto:e,deprecated:(s=(o=e.options)===null||o===void 0?void 0:o.deprecated)!==null&&s!==void 0?s:!1,file:u,parent:t,open:!0,name:e.name,typeName:Le(e,t,u),value:{},values:[],sharedPrefix:E,toString(){return`enum ${this.typeName}`}};h.open=Ti(h),n.add(h);for(let M of e.value){let D=M.name,G={kind:"enum_value",proto:M,deprecated:(a=(r=M.options)===null||r===void 0?void 0:r.deprecated)!==null&&a!==void 0?a:!1,parent:h,name:D,localName:k0(E==null?D:D.substring(E.length)),number:M.number,jsonName:(i=yi(M))!==null&&i!==void 0?i:D,toString(){return`enum value ${h.typeName}.${D}`}};h.values.push(G),(c=(f=h.value)[y=M.number])!==null&&c!==void 0||(f[y]=G)}((l=t?.nestedEnums)!==null&&l!==void 0?l:u.enums).push(h)}function ys(e,u,t,n,o){var s,r,a,i;let c={kind:"message",proto:e,deprecated:(r=(s=e.options)===null||s===void 0?void 0:s.deprecated)!==null&&r!==void 0?r:!1,file:u,parent:t,name:e.name,typeName:Le(e,t,u),fields:[],field:{},oneofs:[],members:[],nestedEnums:[],nestedMessages:[],nestedExtensions:[],toString(){return`message ${this.typeName}`}};((a=e.options)===null||a===void 0?void 0:a.mapEntry)===!0?o.add(c):(((i=t?.nestedMessages)!==null&&i!==void 0?i:u.messages).push(c),n.add(c));for(let l of e.enumType)Rs(l,u,c,n);for(let l of e.nestedType)ys(l,u,c,n,o)}function di(e,u,t){var n,o;let s={kind:"service",proto:e,deprecated:(o=(n=e.options)===null||n===void 0?void 0:n.deprecated)!==null&&o!==void 0?o:!1,file:u,name:e.name,typeName:Le(e,void 0,u),methods:[],method:{},toString(){return`service ${this.typeName}`}};u.services.push(s),t.add(s);for(let r of e.method){let a=vi(r,s,t);s.methods.push(a),s.method[a.localName]=a}}function vi(e,u,t){var n,o,s,r;let a;e.clientStreaming&&e.serverStreaming?a="bidi_streaming":e.clientStreaming?a="client_streaming":e.serverStreaming?a="server_streaming":a="unary";let i=t.getMessage(e0(e.inputType)),c=t.getMessage(e0(e.outputType));V(i,`invalid MethodDescriptorProto: input_type ${e.inputType} not found`),V(c,`invalid MethodDescriptorProto: output_type ${e.inputType} not found`);let l=e.name;return{kind:"rpc",proto:e,deprecated:(o=(n=e.options)===null||n===void 0?void 0:n.deprecated)!==null&&o!==void 0?o:!1,parent:u,name:l,localName:k0(l.length?k0(l[0].toLowerCase()+l.substring(1)):l),methodKind:a,input:i,output:c,idempotency:(r=(s=e.options)===null||s===void 0?void 0:s.idempotencyLevel)!==null&&r!==void 0?r:ri,toString(){return`rpc ${u.typeName}.${l}`}}}function bi(e,u){return{kind:"oneof",proto:e,deprecated:!1,parent:u,fields:[],name:e.name,localName:k0(Z(e.name)),toString(){return`oneof ${u.typeName}.${this.name}`}}}function En(e,u,t,n,o){var s,r,a;let i=o===void 0,c={kind:"field",proto:e,deprecated:(r=(s=e.options)===null||s===void 0?void 0:s.deprecated)!==null&&r!==void 0?r:!1,name:e.name,number:e.number,scalar:void 0,message:void 0,enum:void 0,presence:Ei(e,n,i,u),utf8Validation:Mi(e,u),listKind:void 0,mapKind:void 0,mapKey:void 0,delimitedEncoding:void 0,packed:void 0,longAsString:!1,getDefaultValue:void 0},l;if(i){let h=u.kind=="file"?u:u.file,M=u.kind=="file"?void 0:u,D=Le(e,M,h);c.kind="extension",c.file=h,c.parent=M,c.oneof=void 0,c.typeName=D,c.jsonName=`[${D}]`,l=()=>`extension ${D}`;let G=t.getMessage(e0(e.extendee));V(G,`invalid FieldDescriptorProto: extendee ${e.extendee} not found`),c.extendee=G}else{let h=u;V(h.kind=="message"),c.parent=h,c.oneof=n,c.localName=n?Z(e.name):k0(Z(e.name)),c.jsonName=e.jsonName,l=()=>`field ${h.typeName}.${e.name}`}Object.defineProperty(c,"toString",{value:l,writable:!0,enumerable:!0,configurable:!0});let f=e.label,y=e.type,E=(a=e.options)===null||a===void 0?void 0:a.jstype;if(f===_n){let h=y==ue?o?.get(e0(e.typeName)):void 0;if(h){c.fieldKind="map";let{key:M,value:D}=xi(h);return c.mapKey=M.scalar,c.mapKind=D.fieldKind,c.message=D.message,c.delimitedEncoding=!1,c.enum=D.enum,c.scalar=D.scalar,c}switch(c.fieldKind="list",y){case ue:case te:c.listKind="message",c.message=t.getMessage(e0(e.typeName)),V(c.message),c.delimitedEncoding=gs(e,u);break;case ms:c.listKind="enum",c.enum=t.getEnum(e0(e.typeName)),V(c.enum);break;default:c.listKind="scalar",c.scalar=y,c.longAsString=E==ds;break}return c.packed=_i(e,u),c}switch(y){case ue:case te:c.fieldKind="message",c.message=t.getMessage(e0(e.typeName)),V(c.message,`invalid FieldDescriptorProto: type_name ${e.typeName} not found`),c.delimitedEncoding=gs(e,u),c.getDefaultValue=()=>{};break;case ms:{let h=t.getEnum(e0(e.typeName));V(h!==void 0,`invalid FieldDescriptorProto: type_name ${e.typeName} not found`),c.fieldKind="enum",c.enum=t.getEnum(e0(e.typeName)),c.getDefaultValue=()=>g0(e,"defaultValue")?as(h,e.defaultValue):void 0;break}default:{c.fieldKind="scalar",c.scalar=y,c.longAsString=E==ds,c.getDefaultValue=()=>g0(e,"defaultValue")?is(y,e.defaultValue):void 0;break}}return c}function gi(e){switch(e.syntax){case"":case"proto2":return ei;case"proto3":return ui;case"editions":if(e.edition===ti)return mi;if(e.edition in fs)return e.edition;throw new Error(`${e.name}: unsupported edition`);default:throw new Error(`${e.name}: unsupported syntax "${e.syntax}"`)}}function fi(e,u){return e.dependency.map(t=>{let n=u.getFile(t);if(!n)throw new Error(`Cannot find ${t}, imported by ${e.name}`);return n})}function Ri(e,u){let t=hi(e)+"_";for(let n of u){if(!n.name.toLowerCase().startsWith(t))return;let o=n.name.substring(t.length);if(o.length==0||/^\d/.test(o))return}return t}function yi(e){var u,t;let s;for(let r of(t=(u=e.options)===null||u===void 0?void 0:u.$unknown)!==null&&t!==void 0?t:[]){if(r.no!==998||r.wireType!==x.LengthDelimited)continue;let a=new H(new H(r.data).bytes());for(;a.pos<a.len;){let[i,c]=a.tag();i===1&&c===x.LengthDelimited?s=a.string():a.skip(c,i)}}return s}function hi(e){return(e.substring(0,1)+e.substring(1).replace(/[A-Z]/g,u=>"_"+u)).toLowerCase()}function Le(e,u,t){let n;return u?n=`${u.typeName}.${e.name}`:t.proto.package.length>0?n=`${t.proto.package}.${e.name}`:n=`${e.name}`,n}function e0(e){return e.startsWith(".")?e.substring(1):e}function Si(e,u){if(!g0(e,"oneofIndex")||e.proto3Optional)return;let t=u[e.oneofIndex];return V(t,`invalid FieldDescriptorProto: oneof #${e.oneofIndex} for field #${e.number} not found`),t}function Ei(e,u,t,n){if(e.label==si)return ai;if(e.label==_n)return vs;if(u||e.proto3Optional||t)return yn;let o=R0("fieldPresence",{proto:e,parent:n});return o==vs&&(e.type==ue||e.type==te)?yn:o}function _i(e,u){if(e.label!=_n)return!1;switch(e.type){case ni:case oi:case te:case ue:return!1}let t=e.options;return t&&g0(t,"packed")?t.packed:ii==R0("repeatedFieldEncoding",{proto:e,parent:u})}function xi(e){let u=e.fields.find(n=>n.number===1),t=e.fields.find(n=>n.number===2);return V(u&&u.fieldKind=="scalar"&&u.scalar!=p.BYTES&&u.scalar!=p.FLOAT&&u.scalar!=p.DOUBLE&&t&&t.fieldKind!="list"&&t.fieldKind!="map"),{key:u,value:t}}function Ti(e){var u;return pi==R0("enumType",{proto:e.proto,parent:(u=e.parent)!==null&&u!==void 0?u:e.file})}function gs(e,u){return e.type==te?!0:ci==R0("messageEncoding",{proto:e,parent:u})}function Mi(e,u){return li==R0("utf8Validation",{proto:e,parent:u})}function R0(e,u){var t,n;let o=(t=u.proto.options)===null||t===void 0?void 0:t.features;if(o){let s=o[e];if(s!=0)return s}if("kind"in u){if(u.kind=="message")return R0(e,(n=u.parent)!==null&&n!==void 0?n:u.file);let s=fs[u.edition];if(!s)throw new Error(`feature default for edition ${u.edition} not found`);return s[e]}return R0(e,u.parent)}function V(e,u){if(!e)throw new Error(u)}function hs(e){let u=Di(e);return u.messageType.forEach(X0),Ie(u,()=>{}).getFile(u.name)}function Di(e){return Object.assign(Object.create({syntax:"",edition:0}),Object.assign(Object.assign({$typeName:"google.protobuf.FileDescriptorProto",dependency:[],publicDependency:[],weakDependency:[],optionDependency:[],service:[],extension:[]},e),{messageType:e.messageType.map(Ss),enumType:e.enumType.map(Es)}))}function Ss(e){var u,t,n,o,s,r,a,i;return Object.assign(Object.create({visibility:0}),{$typeName:"google.protobuf.DescriptorProto",name:e.name,field:(t=(u=e.field)===null||u===void 0?void 0:u.map(qi))!==null&&t!==void 0?t:[],extension:[],nestedType:(o=(n=e.nestedType)===null||n===void 0?void 0:n.map(Ss))!==null&&o!==void 0?o:[],enumType:(r=(s=e.enumType)===null||s===void 0?void 0:s.map(Es))!==null&&r!==void 0?r:[],extensionRange:(i=(a=e.extensionRange)===null||a===void 0?void 0:a.map(l=>Object.assign({$typeName:"google.protobuf.DescriptorProto.ExtensionRange"},l)))!==null&&i!==void 0?i:[],oneofDecl:[],reservedRange:[],reservedName:[]})}function qi(e){return Object.assign(Object.create({label:1,typeName:"",extendee:"",defaultValue:"",oneofIndex:0,jsonName:"",proto3Optional:!1}),Object.assign(Object.assign({$typeName:"google.protobuf.FieldDescriptorProto"},e),{options:e.options?Ii(e.options):void 0}))}function Ii(e){var u,t,n;return Object.assign(Object.create({ctype:0,packed:!1,jstype:0,lazy:!1,unverifiedLazy:!1,deprecated:!1,weak:!1,debugRedact:!1,retention:0}),Object.assign(Object.assign({$typeName:"google.protobuf.FieldOptions"},e),{targets:(u=e.targets)!==null&&u!==void 0?u:[],editionDefaults:(n=(t=e.editionDefaults)===null||t===void 0?void 0:t.map(s=>Object.assign({$typeName:"google.protobuf.FieldOptions.EditionDefault"},s)))!==null&&n!==void 0?n:[],uninterpretedOption:[]}))}function Es(e){return Object.assign(Object.create({visibility:0}),{$typeName:"google.protobuf.EnumDescriptorProto",name:e.name,reservedName:[],reservedRange:[],value:e.value.map(t=>Object.assign({$typeName:"google.protobuf.EnumValueDescriptorProto"},t))})}function v(e,u,...t){return t.reduce((n,o)=>n.nestedMessages[o],e.messages[u])}var xn=hs({name:"google/protobuf/descriptor.proto",package:"google.protobuf",messageType:[{name:"FileDescriptorSet",field:[{name:"file",number:1,type:11,label:3,typeName:".google.protobuf.FileDescriptorProto"}],extensionRange:[{start:536e6,end:536000001}]},{name:"FileDescriptorProto",field:[{name:"name",number:1,type:9,label:1},{name:"package",number:2,type:9,label:1},{name:"dependency",number:3,type:9,label:3},{name:"public_dependency",number:10,type:5,label:3},{name:"weak_dependency",number:11,type:5,label:3},{name:"option_dependency",number:15,type:9,label:3},{name:"message_type",number:4,type:11,label:3,typeName:".google.protobuf.DescriptorProto"},{name:"enum_type",number:5,type:11,label:3,typeName:".google.protobuf.EnumDescriptorProto"},{name:"service",number:6,type:11,label:3,typeName:".google.protobuf.ServiceDescriptorProto"},{name:"extension",number:7,type:11,label:3,typeName:".google.protobuf.FieldDescriptorProto"},{name:"options",number:8,type:11,label:1,typeName:".google.protobuf.FileOptions"},{name:"source_code_info",number:9,type:11,label:1,typeName:".google.protobuf.SourceCodeInfo"},{name:"syntax",number:12,type:9,label:1},{name:"edition",number:14,type:14,label:1,typeName:".google.protobuf.Edition"}]},{name:"DescriptorProto",field:[{name:"name",number:1,type:9,label:1},{name:"field",number:2,type:11,label:3,typeName:".google.protobuf.FieldDescriptorProto"},{name:"extension",number:6,type:11,label:3,typeName:".google.protobuf.FieldDescriptorProto"},{name:"nested_type",number:3,type:11,label:3,typeName:".google.protobuf.DescriptorProto"},{name:"enum_type",number:4,type:11,label:3,typeName:".google.protobuf.EnumDescriptorProto"},{name:"extension_range",number:5,type:11,label:3,typeName:".google.protobuf.DescriptorProto.ExtensionRange"},{name:"oneof_decl",number:8,type:11,label:3,typeName:".google.protobuf.OneofDescriptorProto"},{name:"options",number:7,type:11,label:1,typeName:".google.protobuf.MessageOptions"},{name:"reserved_range",number:9,type:11,label:3,typeName:".google.protobuf.DescriptorProto.ReservedRange"},{name:"reserved_name",number:10,type:9,label:3},{name:"visibility",number:11,type:14,label:1,typeName:".google.protobuf.SymbolVisibility"}],nestedType:[{name:"ExtensionRange",field:[{name:"start",number:1,type:5,label:1},{name:"end",number:2,type:5,label:1},{name:"options",number:3,type:11,label:1,typeName:".google.protobuf.ExtensionRangeOptions"}]},{name:"ReservedRange",field:[{name:"start",number:1,type:5,label:1},{name:"end",number:2,type:5,label:1}]}]},{name:"ExtensionRangeOptions",field:[{name:"uninterpreted_option",number:999,type:11,label:3,typeName:".google.protobuf.UninterpretedOption"},{name:"declaration",number:2,type:11,label:3,typeName:".google.protobuf.ExtensionRangeOptions.Declaration",options:{retention:2}},{name:"features",number:50,type:11,label:1,typeName:".google.protobuf.FeatureSet"},{name:"verification",number:3,type:14,label:1,typeName:".google.protobuf.ExtensionRangeOptions.VerificationState",defaultValue:"UNVERIFIED",options:{retention:2}}],nestedType:[{name:"Declaration",field:[{name:"number",number:1,type:5,label:1},{name:"full_name",number:2,type:9,label:1},{name:"type",number:3,type:9,label:1},{name:"reserved",number:5,type:8,label:1},{name:"repeated",number:6,type:8,label:1}]}],enumType:[{name:"VerificationState",value:[{name:"DECLARATION",number:0},{name:"UNVERIFIED",number:1}]}],extensionRange:[{start:990,end:999},{start:1e3,end:536870912}]},{name:"FieldDescriptorProto",field:[{name:"name",number:1,type:9,label:1},{name:"number",number:3,type:5,label:1},{name:"label",number:4,type:14,label:1,typeName:".google.protobuf.FieldDescriptorProto.Label"},{name:"type",number:5,type:14,label:1,typeName:".google.protobuf.FieldDescriptorProto.Type"},{name:"type_name",number:6,type:9,label:1},{name:"extendee",number:2,type:9,label:1},{name:"default_value",number:7,type:9,label:1},{name:"oneof_index",number:9,type:5,label:1},{name:"json_name",number:10,type:9,label:1},{name:"options",number:8,type:11,label:1,typeName:".google.protobuf.FieldOptions"},{name:"proto3_optional",number:17,type:8,label:1}],enumType:[{name:"Type",value:[{name:"TYPE_DOUBLE",number:1},{name:"TYPE_FLOAT",number:2},{name:"TYPE_INT64",number:3},{name:"TYPE_UINT64",number:4},{name:"TYPE_INT32",number:5},{name:"TYPE_FIXED64",number:6},{name:"TYPE_FIXED32",number:7},{name:"TYPE_BOOL",number:8},{name:"TYPE_STRING",number:9},{name:"TYPE_GROUP",number:10},{name:"TYPE_MESSAGE",number:11},{name:"TYPE_BYTES",number:12},{name:"TYPE_UINT32",number:13},{name:"TYPE_ENUM",number:14},{name:"TYPE_SFIXED32",number:15},{name:"TYPE_SFIXED64",number:16},{name:"TYPE_SINT32",number:17},{name:"TYPE_SINT64",number:18}]},{name:"Label",value:[{name:"LABEL_OPTIONAL",number:1},{name:"LABEL_REPEATED",number:3},{name:"LABEL_REQUIRED",number:2}]}]},{name:"OneofDescriptorProto",field:[{name:"name",number:1,type:9,label:1},{name:"options",number:2,type:11,label:1,typeName:".google.protobuf.OneofOptions"}]},{name:"EnumDescriptorProto",field:[{name:"name",number:1,type:9,label:1},{name:"value",number:2,type:11,label:3,typeName:".google.protobuf.EnumValueDescriptorProto"},{name:"options",number:3,type:11,label:1,typeName:".google.protobuf.EnumOptions"},{name:"reserved_range",number:4,type:11,label:3,typeName:".google.protobuf.EnumDescriptorProto.EnumReservedRange"},{name:"reserved_name",number:5,type:9,label:3},{name:"visibility",number:6,type:14,label:1,typeName:".google.protobuf.SymbolVisibility"}],nestedType:[{name:"EnumReservedRange",field:[{name:"start",number:1,type:5,label:1},{name:"end",number:2,type:5,label:1}]}]},{name:"EnumValueDescriptorProto",field:[{name:"name",number:1,type:9,label:1},{name:"number",number:2,type:5,label:1},{name:"options",number:3,type:11,label:1,typeName:".google.protobuf.EnumValueOptions"}]},{name:"ServiceDescriptorProto",field:[{name:"name",number:1,type:9,label:1},{name:"method",number:2,type:11,label:3,typeName:".google.protobuf.MethodDescriptorProto"},{name:"options",number:3,type:11,label:1,typeName:".google.protobuf.ServiceOptions"}]},{name:"MethodDescriptorProto",field:[{name:"name",number:1,type:9,label:1},{name:"input_type",number:2,type:9,label:1},{name:"output_type",number:3,type:9,label:1},{name:"options",number:4,type:11,label:1,typeName:".google.protobuf.MethodOptions"},{name:"client_streaming",number:5,type:8,label:1,defaultValue:"false"},{name:"server_streaming",number:6,type:8,label:1,defaultValue:"false"}]},{name:"FileOptions",field:[{name:"java_package",number:1,type:9,label:1},{name:"java_outer_classname",number:8,type:9,label:1},{name:"java_multiple_files",number:10,type:8,label:1,defaultValue:"false",options:{}},{name:"java_generate_equals_and_hash",number:20,type:8,label:1,options:{deprecated:!0}},{name:"java_string_check_utf8",number:27,type:8,label:1,defaultValue:"false"},{name:"optimize_for",number:9,type:14,label:1,typeName:".google.protobuf.FileOptions.OptimizeMode",defaultValue:"SPEED"},{name:"go_package",number:11,type:9,label:1},{name:"cc_generic_services",number:16,type:8,label:1,defaultValue:"false"},{name:"java_generic_services",number:17,type:8,label:1,defaultValue:"false"},{name:"py_generic_services",number:18,type:8,label:1,defaultValue:"false"},{name:"deprecated",number:23,type:8,label:1,defaultValue:"false"},{name:"cc_enable_arenas",number:31,type:8,label:1,defaultValue:"true",options:{}},{name:"objc_class_prefix",number:36,type:9,label:1},{name:"csharp_namespace",number:37,type:9,label:1},{name:"swift_prefix",number:39,type:9,label:1},{name:"php_class_prefix",number:40,type:9,label:1},{name:"php_namespace",number:41,type:9,label:1},{name:"php_metadata_namespace",number:44,type:9,label:1},{name:"ruby_package",number:45,type:9,label:1},{name:"features",number:50,type:11,label:1,typeName:".google.protobuf.FeatureSet"},{name:"uninterpreted_option",number:999,type:11,label:3,typeName:".google.protobuf.UninterpretedOption"}],enumType:[{name:"OptimizeMode",value:[{name:"SPEED",number:1},{name:"CODE_SIZE",number:2},{name:"LITE_RUNTIME",number:3}]}],extensionRange:[{start:990,end:999},{start:1e3,end:536870912}]},{name:"MessageOptions",field:[{name:"message_set_wire_format",number:1,type:8,label:1,defaultValue:"false"},{name:"no_standard_descriptor_accessor",number:2,type:8,label:1,defaultValue:"false"},{name:"deprecated",number:3,type:8,label:1,defaultValue:"false"},{name:"map_entry",number:7,type:8,label:1},{name:"deprecated_legacy_json_field_conflicts",number:11,type:8,label:1,options:{deprecated:!0}},{name:"features",number:12,type:11,label:1,typeName:".google.protobuf.FeatureSet"},{name:"uninterpreted_option",number:999,type:11,label:3,typeName:".google.protobuf.UninterpretedOption"}],extensionRange:[{start:990,end:999},{start:1e3,end:536870912}]},{name:"FieldOptions",field:[{name:"ctype",number:1,type:14,label:1,typeName:".google.protobuf.FieldOptions.CType",defaultValue:"STRING"},{name:"packed",number:2,type:8,label:1},{name:"jstype",number:6,type:14,label:1,typeName:".google.protobuf.FieldOptions.JSType",defaultValue:"JS_NORMAL"},{name:"lazy",number:5,type:8,label:1,defaultValue:"false"},{name:"unverified_lazy",number:15,type:8,label:1,defaultValue:"false"},{name:"deprecated",number:3,type:8,label:1,defaultValue:"false"},{name:"weak",number:10,type:8,label:1,defaultValue:"false",options:{deprecated:!0}},{name:"debug_redact",number:16,type:8,label:1,defaultValue:"false"},{name:"retention",number:17,type:14,label:1,typeName:".google.protobuf.FieldOptions.OptionRetention"},{name:"targets",number:19,type:14,label:3,typeName:".google.protobuf.FieldOptions.OptionTargetType"},{name:"edition_defaults",number:20,type:11,label:3,typeName:".google.protobuf.FieldOptions.EditionDefault"},{name:"features",number:21,type:11,label:1,typeName:".google.protobuf.FeatureSet"},{name:"feature_support",number:22,type:11,label:1,typeName:".google.protobuf.FieldOptions.FeatureSupport"},{name:"uninterpreted_option",number:999,type:11,label:3,typeName:".google.protobuf.UninterpretedOption"}],nestedType:[{name:"EditionDefault",field:[{name:"edition",number:3,type:14,label:1,typeName:".google.protobuf.Edition"},{name:"value",number:2,type:9,label:1}]},{name:"FeatureSupport",field:[{name:"edition_introduced",number:1,type:14,label:1,typeName:".google.protobuf.Edition"},{name:"edition_deprecated",number:2,type:14,label:1,typeName:".google.protobuf.Edition"},{name:"deprecation_warning",number:3,type:9,label:1},{name:"edition_removed",number:4,type:14,label:1,typeName:".google.protobuf.Edition"},{name:"removal_error",number:5,type:9,label:1}]}],enumType:[{name:"CType",value:[{name:"STRING",number:0},{name:"CORD",number:1},{name:"STRING_PIECE",number:2}]},{name:"JSType",value:[{name:"JS_NORMAL",number:0},{name:"JS_STRING",number:1},{name:"JS_NUMBER",number:2}]},{name:"OptionRetention",value:[{name:"RETENTION_UNKNOWN",number:0},{name:"RETENTION_RUNTIME",number:1},{name:"RETENTION_SOURCE",number:2}]},{name:"OptionTargetType",value:[{name:"TARGET_TYPE_UNKNOWN",number:0},{name:"TARGET_TYPE_FILE",number:1},{name:"TARGET_TYPE_EXTENSION_RANGE",number:2},{name:"TARGET_TYPE_MESSAGE",number:3},{name:"TARGET_TYPE_FIELD",number:4},{name:"TARGET_TYPE_ONEOF",number:5},{name:"TARGET_TYPE_ENUM",number:6},{name:"TARGET_TYPE_ENUM_ENTRY",number:7},{name:"TARGET_TYPE_SERVICE",number:8},{name:"TARGET_TYPE_METHOD",number:9}]}],extensionRange:[{start:990,end:999},{start:1e3,end:536870912}]},{name:"OneofOptions",field:[{name:"features",number:1,type:11,label:1,typeName:".google.protobuf.FeatureSet"},{name:"uninterpreted_option",number:999,type:11,label:3,typeName:".google.protobuf.UninterpretedOption"}],extensionRange:[{start:990,end:999},{start:1e3,end:536870912}]},{name:"EnumOptions",field:[{name:"allow_alias",number:2,type:8,label:1},{name:"deprecated",number:3,type:8,label:1,defaultValue:"false"},{name:"deprecated_legacy_json_field_conflicts",number:6,type:8,label:1,options:{deprecated:!0}},{name:"features",number:7,type:11,label:1,typeName:".google.protobuf.FeatureSet"},{name:"uninterpreted_option",number:999,type:11,label:3,typeName:".google.protobuf.UninterpretedOption"}],extensionRange:[{start:990,end:999},{start:1e3,end:536870912}]},{name:"EnumValueOptions",field:[{name:"deprecated",number:1,type:8,label:1,defaultValue:"false"},{name:"features",number:2,type:11,label:1,typeName:".google.protobuf.FeatureSet"},{name:"debug_redact",number:3,type:8,label:1,defaultValue:"false"},{name:"feature_support",number:4,type:11,label:1,typeName:".google.protobuf.FieldOptions.FeatureSupport"},{name:"uninterpreted_option",number:999,type:11,label:3,typeName:".google.protobuf.UninterpretedOption"}],extensionRange:[{start:990,end:999},{start:1e3,end:536870912}]},{name:"ServiceOptions",field:[{name:"features",number:34,type:11,label:1,typeName:".google.protobuf.FeatureSet"},{name:"deprecated",number:33,type:8,label:1,defaultValue:"false"},{name:"uninterpreted_option",number:999,type:11,label:3,typeName:".google.protobuf.UninterpretedOption"}],extensionRange:[{start:990,end:999},{start:1e3,end:536870912}]},{name:"MethodOptions",field:[{name:"deprecated",number:33,type:8,label:1,defaultValue:"false"},{name:"idempotency_level",number:34,type:14,label:1,typeName:".google.protobuf.MethodOptions.IdempotencyLevel",defaultValue:"IDEMPOTENCY_UNKNOWN"},{name:"features",number:35,type:11,label:1,typeName:".google.protobuf.FeatureSet"},{name:"uninterpreted_option",number:999,type:11,label:3,typeName:".google.protobuf.UninterpretedOption"}],enumType:[{name:"IdempotencyLevel",value:[{name:"IDEMPOTENCY_UNKNOWN",number:0},{name:"NO_SIDE_EFFECTS",number:1},{name:"IDEMPOTENT",number:2}]}],extensionRange:[{start:990,end:999},{start:1e3,end:536870912}]},{name:"UninterpretedOption",field:[{name:"name",number:2,type:11,label:3,typeName:".google.protobuf.UninterpretedOption.NamePart"},{name:"identifier_value",number:3,type:9,label:1},{name:"positive_int_value",number:4,type:4,label:1},{name:"negative_int_value",number:5,type:3,label:1},{name:"double_value",number:6,type:1,label:1},{name:"string_value",number:7,type:12,label:1},{name:"aggregate_value",number:8,type:9,label:1}],nestedType:[{name:"NamePart",field:[{name:"name_part",number:1,type:9,label:2},{name:"is_extension",number:2,type:8,label:2}]}]},{name:"FeatureSet",field:[{name:"field_presence",number:1,type:14,label:1,typeName:".google.protobuf.FeatureSet.FieldPresence",options:{retention:1,targets:[4,1],editionDefaults:[{value:"EXPLICIT",edition:900},{value:"IMPLICIT",edition:999},{value:"EXPLICIT",edition:1e3}]}},{name:"enum_type",number:2,type:14,label:1,typeName:".google.protobuf.FeatureSet.EnumType",options:{retention:1,targets:[6,1],editionDefaults:[{value:"CLOSED",edition:900},{value:"OPEN",edition:999}]}},{name:"repeated_field_encoding",number:3,type:14,label:1,typeName:".google.protobuf.FeatureSet.RepeatedFieldEncoding",options:{retention:1,targets:[4,1],editionDefaults:[{value:"EXPANDED",edition:900},{value:"PACKED",edition:999}]}},{name:"utf8_validation",number:4,type:14,label:1,typeName:".google.protobuf.FeatureSet.Utf8Validation",options:{retention:1,targets:[4,1],editionDefaults:[{value:"NONE",edition:900},{value:"VERIFY",edition:999}]}},{name:"message_encoding",number:5,type:14,label:1,typeName:".google.protobuf.FeatureSet.MessageEncoding",options:{retention:1,targets:[4,1],editionDefaults:[{value:"LENGTH_PREFIXED",edition:900}]}},{name:"json_format",number:6,type:14,label:1,typeName:".google.protobuf.FeatureSet.JsonFormat",options:{retention:1,targets:[3,6,1],editionDefaults:[{value:"LEGACY_BEST_EFFORT",edition:900},{value:"ALLOW",edition:999}]}},{name:"enforce_naming_style",number:7,type:14,label:1,typeName:".google.protobuf.FeatureSet.EnforceNamingStyle",options:{retention:2,targets:[1,2,3,4,5,6,7,8,9],editionDefaults:[{value:"STYLE_LEGACY",edition:900},{value:"STYLE2024",edition:1001},{value:"STYLE2026",edition:1002}]}},{name:"default_symbol_visibility",number:8,type:14,label:1,typeName:".google.protobuf.FeatureSet.VisibilityFeature.DefaultSymbolVisibility",options:{retention:2,targets:[1],editionDefaults:[{value:"EXPORT_ALL",edition:900},{value:"EXPORT_TOP_LEVEL",edition:1001},{value:"STRICT",edition:1002}]}},{name:"enforce_proto_limits",number:9,type:14,label:1,typeName:".google.protobuf.FeatureSet.ProtoLimitsFeature.EnforceProtoLimits",options:{retention:2,targets:[6,3,4,5],editionDefaults:[{value:"LEGACY_NO_EXPLICIT_LIMITS",edition:900},{value:"PROTO_LIMITS2026",edition:1002}]}}],nestedType:[{name:"VisibilityFeature",enumType:[{name:"DefaultSymbolVisibility",value:[{name:"DEFAULT_SYMBOL_VISIBILITY_UNKNOWN",number:0},{name:"EXPORT_ALL",number:1},{name:"EXPORT_TOP_LEVEL",number:2},{name:"LOCAL_ALL",number:3},{name:"STRICT",number:4}]}]},{name:"ProtoLimitsFeature",enumType:[{name:"EnforceProtoLimits",value:[{name:"PROTO_LIMITS_UNKNOWN",number:0},{name:"LEGACY_NO_EXPLICIT_LIMITS",number:1},{name:"PROTO_LIMITS2026",number:2}]}]}],enumType:[{name:"FieldPresence",value:[{name:"FIELD_PRESENCE_UNKNOWN",number:0},{name:"EXPLICIT",number:1},{name:"IMPLICIT",number:2},{name:"LEGACY_REQUIRED",number:3}]},{name:"EnumType",value:[{name:"ENUM_TYPE_UNKNOWN",number:0},{name:"OPEN",number:1},{name:"CLOSED",number:2}]},{name:"RepeatedFieldEncoding",value:[{name:"REPEATED_FIELD_ENCODING_UNKNOWN",number:0},{name:"PACKED",number:1},{name:"EXPANDED",number:2}]},{name:"Utf8Validation",value:[{name:"UTF8_VALIDATION_UNKNOWN",number:0},{name:"VERIFY",number:2},{name:"NONE",number:3}]},{name:"MessageEncoding",value:[{name:"MESSAGE_ENCODING_UNKNOWN",number:0},{name:"LENGTH_PREFIXED",number:1},{name:"DELIMITED",number:2}]},{name:"JsonFormat",value:[{name:"JSON_FORMAT_UNKNOWN",number:0},{name:"ALLOW",number:1},{name:"LEGACY_BEST_EFFORT",number:2}]},{name:"EnforceNamingStyle",value:[{name:"ENFORCE_NAMING_STYLE_UNKNOWN",number:0},{name:"STYLE2024",number:1},{name:"STYLE_LEGACY",number:2},{name:"STYLE2026",number:3}]}],extensionRange:[{start:1e3,end:9995},{start:9995,end:1e4},{start:1e4,end:10001}]},{name:"FeatureSetDefaults",field:[{name:"defaults",number:1,type:11,label:3,typeName:".google.protobuf.FeatureSetDefaults.FeatureSetEditionDefault"},{name:"minimum_edition",number:4,type:14,label:1,typeName:".google.protobuf.Edition"},{name:"maximum_edition",number:5,type:14,label:1,typeName:".google.protobuf.Edition"}],nestedType:[{name:"FeatureSetEditionDefault",field:[{name:"edition",number:3,type:14,label:1,typeName:".google.protobuf.Edition"},{name:"overridable_features",number:4,type:11,label:1,typeName:".google.protobuf.FeatureSet"},{name:"fixed_features",number:5,type:11,label:1,typeName:".google.protobuf.FeatureSet"}]}]},{name:"SourceCodeInfo",field:[{name:"location",number:1,type:11,label:3,typeName:".google.protobuf.SourceCodeInfo.Location"}],nestedType:[{name:"Location",field:[{name:"path",number:1,type:5,label:3,options:{packed:!0}},{name:"span",number:2,type:5,label:3,options:{packed:!0}},{name:"leading_comments",number:3,type:9,label:1},{name:"trailing_comments",number:4,type:9,label:1},{name:"leading_detached_comments",number:6,type:9,label:3}]}],extensionRange:[{start:536e6,end:536000001}]},{name:"GeneratedCodeInfo",field:[{name:"annotation",number:1,type:11,label:3,typeName:".google.protobuf.GeneratedCodeInfo.Annotation"}],nestedType:[{name:"Annotation",field:[{name:"path",number:1,type:5,label:3,options:{packed:!0}},{name:"source_file",number:2,type:9,label:1},{name:"begin",number:3,type:5,label:1},{name:"end",number:4,type:5,label:1},{name:"semantic",number:5,type:14,label:1,typeName:".google.protobuf.GeneratedCodeInfo.Annotation.Semantic"}],enumType:[{name:"Semantic",value:[{name:"NONE",number:0},{name:"SET",number:1},{name:"ALIAS",number:2}]}]}]}],enumType:[{name:"Edition",value:[{name:"EDITION_UNKNOWN",number:0},{name:"EDITION_LEGACY",number:900},{name:"EDITION_PROTO2",number:998},{name:"EDITION_PROTO3",number:999},{name:"EDITION_2023",number:1e3},{name:"EDITION_2024",number:1001},{name:"EDITION_2026",number:1002},{name:"EDITION_UNSTABLE",number:9999},{name:"EDITION_1_TEST_ONLY",number:1},{name:"EDITION_2_TEST_ONLY",number:2},{name:"EDITION_99997_TEST_ONLY",number:99997},{name:"EDITION_99998_TEST_ONLY",number:99998},{name:"EDITION_99999_TEST_ONLY",number:99999},{name:"EDITION_MAX",number:2147483647}]},{name:"SymbolVisibility",value:[{name:"VISIBILITY_UNSET",number:0},{name:"VISIBILITY_LOCAL",number:1},{name:"VISIBILITY_EXPORT",number:2}]}]});var Ks=v(xn,1);var _s;(function(e){e[e.DECLARATION=0]="DECLARATION",e[e.UNVERIFIED=1]="UNVERIFIED"})(_s||(_s={}));var xs;(function(e){e[e.DOUBLE=1]="DOUBLE",e[e.FLOAT=2]="FLOAT",e[e.INT64=3]="INT64",e[e.UINT64=4]="UINT64",e[e.INT32=5]="INT32",e[e.FIXED64=6]="FIXED64",e[e.FIXED32=7]="FIXED32",e[e.BOOL=8]="BOOL",e[e.STRING=9]="STRING",e[e.GROUP=10]="GROUP",e[e.MESSAGE=11]="MESSAGE",e[e.BYTES=12]="BYTES",e[e.UINT32=13]="UINT32",e[e.ENUM=14]="ENUM",e[e.SFIXED32=15]="SFIXED32",e[e.SFIXED64=16]="SFIXED64",e[e.SINT32=17]="SINT32",e[e.SINT64=18]="SINT64"})(xs||(xs={}));var Ts;(function(e){e[e.OPTIONAL=1]="OPTIONAL",e[e.REPEATED=3]="REPEATED",e[e.REQUIRED=2]="REQUIRED"})(Ts||(Ts={}));var Ms;(function(e){e[e.SPEED=1]="SPEED",e[e.CODE_SIZE=2]="CODE_SIZE",e[e.LITE_RUNTIME=3]="LITE_RUNTIME"})(Ms||(Ms={}));var Ds;(function(e){e[e.STRING=0]="STRING",e[e.CORD=1]="CORD",e[e.STRING_PIECE=2]="STRING_PIECE"})(Ds||(Ds={}));var qs;(function(e){e[e.JS_NORMAL=0]="JS_NORMAL",e[e.JS_STRING=1]="JS_STRING",e[e.JS_NUMBER=2]="JS_NUMBER"})(qs||(qs={}));var Is;(function(e){e[e.RETENTION_UNKNOWN=0]="RETENTION_UNKNOWN",e[e.RETENTION_RUNTIME=1]="RETENTION_RUNTIME",e[e.RETENTION_SOURCE=2]="RETENTION_SOURCE"})(Is||(Is={}));var Ls;(function(e){e[e.TARGET_TYPE_UNKNOWN=0]="TARGET_TYPE_UNKNOWN",e[e.TARGET_TYPE_FILE=1]="TARGET_TYPE_FILE",e[e.TARGET_TYPE_EXTENSION_RANGE=2]="TARGET_TYPE_EXTENSION_RANGE",e[e.TARGET_TYPE_MESSAGE=3]="TARGET_TYPE_MESSAGE",e[e.TARGET_TYPE_FIELD=4]="TARGET_TYPE_FIELD",e[e.TARGET_TYPE_ONEOF=5]="TARGET_TYPE_ONEOF",e[e.TARGET_TYPE_ENUM=6]="TARGET_TYPE_ENUM",e[e.TARGET_TYPE_ENUM_ENTRY=7]="TARGET_TYPE_ENUM_ENTRY",e[e.TARGET_TYPE_SERVICE=8]="TARGET_TYPE_SERVICE",e[e.TARGET_TYPE_METHOD=9]="TARGET_TYPE_METHOD"})(Ls||(Ls={}));var ks;(function(e){e[e.IDEMPOTENCY_UNKNOWN=0]="IDEMPOTENCY_UNKNOWN",e[e.NO_SIDE_EFFECTS=1]="NO_SIDE_EFFECTS",e[e.IDEMPOTENT=2]="IDEMPOTENT"})(ks||(ks={}));var Gs;(function(e){e[e.DEFAULT_SYMBOL_VISIBILITY_UNKNOWN=0]="DEFAULT_SYMBOL_VISIBILITY_UNKNOWN",e[e.EXPORT_ALL=1]="EXPORT_ALL",e[e.EXPORT_TOP_LEVEL=2]="EXPORT_TOP_LEVEL",e[e.LOCAL_ALL=3]="LOCAL_ALL",e[e.STRICT=4]="STRICT"})(Gs||(Gs={}));var Cs;(function(e){e[e.PROTO_LIMITS_UNKNOWN=0]="PROTO_LIMITS_UNKNOWN",e[e.LEGACY_NO_EXPLICIT_LIMITS=1]="LEGACY_NO_EXPLICIT_LIMITS",e[e.PROTO_LIMITS2026=2]="PROTO_LIMITS2026"})(Cs||(Cs={}));var As;(function(e){e[e.FIELD_PRESENCE_UNKNOWN=0]="FIELD_PRESENCE_UNKNOWN",e[e.EXPLICIT=1]="EXPLICIT",e[e.IMPLICIT=2]="IMPLICIT",e[e.LEGACY_REQUIRED=3]="LEGACY_REQUIRED"})(As||(As={}));var Ns;(function(e){e[e.ENUM_TYPE_UNKNOWN=0]="ENUM_TYPE_UNKNOWN",e[e.OPEN=1]="OPEN",e[e.CLOSED=2]="CLOSED"})(Ns||(Ns={}));var Ps;(function(e){e[e.REPEATED_FIELD_ENCODING_UNKNOWN=0]="REPEATED_FIELD_ENCODING_UNKNOWN",e[e.PACKED=1]="PACKED",e[e.EXPANDED=2]="EXPANDED"})(Ps||(Ps={}));var Os;(function(e){e[e.UTF8_VALIDATION_UNKNOWN=0]="UTF8_VALIDATION_UNKNOWN",e[e.VERIFY=2]="VERIFY",e[e.NONE=3]="NONE"})(Os||(Os={}));var ws;(function(e){e[e.MESSAGE_ENCODING_UNKNOWN=0]="MESSAGE_ENCODING_UNKNOWN",e[e.LENGTH_PREFIXED=1]="LENGTH_PREFIXED",e[e.DELIMITED=2]="DELIMITED"})(ws||(ws={}));var Us;(function(e){e[e.JSON_FORMAT_UNKNOWN=0]="JSON_FORMAT_UNKNOWN",e[e.ALLOW=1]="ALLOW",e[e.LEGACY_BEST_EFFORT=2]="LEGACY_BEST_EFFORT"})(Us||(Us={}));var Fs;(function(e){e[e.ENFORCE_NAMING_STYLE_UNKNOWN=0]="ENFORCE_NAMING_STYLE_UNKNOWN",e[e.STYLE2024=1]="STYLE2024",e[e.STYLE_LEGACY=2]="STYLE_LEGACY",e[e.STYLE2026=3]="STYLE2026"})(Fs||(Fs={}));var Bs;(function(e){e[e.NONE=0]="NONE",e[e.SET=1]="SET",e[e.ALIAS=2]="ALIAS"})(Bs||(Bs={}));var Ws;(function(e){e[e.EDITION_UNKNOWN=0]="EDITION_UNKNOWN",e[e.EDITION_LEGACY=900]="EDITION_LEGACY",e[e.EDITION_PROTO2=998]="EDITION_PROTO2",e[e.EDITION_PROTO3=999]="EDITION_PROTO3",e[e.EDITION_2023=1e3]="EDITION_2023",e[e.EDITION_2024=1001]="EDITION_2024",e[e.EDITION_2026=1002]="EDITION_2026",e[e.EDITION_UNSTABLE=9999]="EDITION_UNSTABLE",e[e.EDITION_1_TEST_ONLY=1]="EDITION_1_TEST_ONLY",e[e.EDITION_2_TEST_ONLY=2]="EDITION_2_TEST_ONLY",e[e.EDITION_99997_TEST_ONLY=99997]="EDITION_99997_TEST_ONLY",e[e.EDITION_99998_TEST_ONLY=99998]="EDITION_99998_TEST_ONLY",e[e.EDITION_99999_TEST_ONLY=99999]="EDITION_99999_TEST_ONLY",e[e.EDITION_MAX=2147483647]="EDITION_MAX"})(Ws||(Ws={}));var js;(function(e){e[e.VISIBILITY_UNSET=0]="VISIBILITY_UNSET",e[e.VISIBILITY_LOCAL=1]="VISIBILITY_LOCAL",e[e.VISIBILITY_EXPORT=2]="VISIBILITY_EXPORT"})(js||(js={}));var N=class extends Error{constructor(u,t,n="FieldValueInvalidError"){super(t),this.name=n,this.field=()=>u}};function ne(e,u){return e!==null&&typeof e=="object"&&"$typeName"in e&&typeof e.$typeName=="string"?u===void 0?!0:u.typeName===e.$typeName:!1}function J(e){return e!==null&&typeof e=="object"&&!Array.isArray(e)}function oe(e,u){var t,n,o,s;if(J(e)&&A in e&&"add"in e&&"field"in e&&typeof e.field=="function"){if(u!==void 0){let r=u,a=e.field();return r.listKind==a.listKind&&r.scalar===a.scalar&&((t=r.message)===null||t===void 0?void 0:t.typeName)===((n=a.message)===null||n===void 0?void 0:n.typeName)&&((o=r.enum)===null||o===void 0?void 0:o.typeName)===((s=a.enum)===null||s===void 0?void 0:s.typeName)}return!0}return!1}function se(e,u){var t,n,o,s;if(J(e)&&A in e&&"has"in e&&"field"in e&&typeof e.field=="function"){if(u!==void 0){let r=u,a=e.field();return r.mapKey===a.mapKey&&r.mapKind==a.mapKind&&r.scalar===a.scalar&&((t=r.message)===null||t===void 0?void 0:t.typeName)===((n=a.message)===null||n===void 0?void 0:n.typeName)&&((o=r.enum)===null||o===void 0?void 0:o.typeName)===((s=a.enum)===null||s===void 0?void 0:s.typeName)}return!0}return!1}function re(e,u){return J(e)&&A in e&&"desc"in e&&J(e.desc)&&e.desc.kind==="message"&&(u===void 0||e.desc.typeName==u.typeName)}function Hs(e){return Js(e.$typeName)}function Q(e){let u=e.fields[0];return Js(e.typeName)&&u!==void 0&&u.fieldKind=="scalar"&&u.name=="value"&&u.number==1}function Vs(e){switch(e.typeName){case"google.protobuf.Any":case"google.protobuf.Timestamp":case"google.protobuf.Duration":case"google.protobuf.FieldMask":case"google.protobuf.Struct":case"google.protobuf.Value":case"google.protobuf.ListValue":return!0;default:return Q(e)}}var Li=new Set(["google.protobuf.DoubleValue","google.protobuf.FloatValue","google.protobuf.Int64Value","google.protobuf.UInt64Value","google.protobuf.Int32Value","google.protobuf.UInt32Value","google.protobuf.BoolValue","google.protobuf.StringValue","google.protobuf.BytesValue"]);function Js(e){return Li.has(e)}var ki=999,Gi=998,$s=2;function L(e,u){return ne(u,e)?u:Ys(e)(u)}var Qs=new WeakMap;function Ys(e){let u=Qs.get(e);return u===void 0&&(u=Ci(e),Qs.set(e,u)),u}var Tn=0,zs=1,Xs=2,Zs=3;function Ci(e){let u=e.typeName,{properties:t,prototype:n}=Ai(e);return o=>{let s;n!==void 0?(s=Object.create(n),s.$typeName=u):s={$typeName:u};for(let r=0;r<t.length;r++){let a=t[r],i=a.name,c=o?.[i];switch(a.kind){case Tn:c!=null?s[i]=a.convert!==void 0?a.convert(c):c:a.constant!==void 0&&(s[i]=a.constant);break;case zs:s[i]=a.convert!==void 0&&Array.isArray(c)?c.map(a.convert):c??[];break;case Xs:if(a.convert===void 0||!J(c))s[i]=c??{};else{let l={},f=Object.keys(c);for(let y=0;y<f.length;y++)B(l,f[y],a.convert(c[f[y]]));s[i]=l}break;case Zs:{let l=c;if(l?.case!=null){let f=a.convert.get(l.case);if(f!==void 0){s[i]={case:l.case,value:f(l.value)};break}}s[i]={case:void 0};break}}}return s}}function Ai(e){var u,t;let n=[],o={},s=Pi(e);for(let r of e.members){let a=r.localName;if(r.kind=="oneof"){n.push({name:a,kind:Zs,constant:void 0,convert:Ni(r)});continue}switch(r.fieldKind){case"message":{n.push({name:a,kind:Tn,constant:void 0,convert:ke(r)});break}case"list":{n.push({name:a,kind:zs,constant:void 0,convert:r.listKind=="message"?(u=ke(r))!==null&&u!==void 0?u:(i=>i):r.scalar==p.BYTES?ae:void 0});break}case"map":{n.push({name:a,kind:Xs,constant:void 0,convert:r.mapKind=="message"?(t=ke(r))!==null&&t!==void 0?t:(i=>i):r.scalar==p.BYTES?ae:void 0});break}default:{let i=Oi(r);n.push({name:a,kind:Tn,constant:r.presence==$s?i:void 0,convert:r.fieldKind=="scalar"&&r.scalar==p.BYTES?ae:void 0}),s&&(o[a]=i);break}}}return{properties:n,prototype:s?o:void 0}}function Ni(e){let u=new Map;for(let t of e.fields){let n;t.fieldKind=="message"?n=ke(t):t.fieldKind=="scalar"&&t.scalar==p.BYTES&&(n=ae),u.set(t.localName,n??(o=>o))}return u}function ke(e){if(e.fieldKind=="message"&&!e.oneof&&Q(e.message))return e.message.fields[0].scalar==p.BYTES?ae:void 0;if(e.message.typeName=="google.protobuf.Struct"&&e.parent.typeName!=="google.protobuf.Value")return;let u=e.message,t;return n=>!J(n)||ne(n,u)?n:(t??(t=Ys(u)),t(n))}function ae(e){return Array.isArray(e)?new Uint8Array(e):e}function Pi(e){switch(e.file.edition){case ki:return!1;case Gi:return!0;default:return e.fields.some(u=>u.presence!=$s&&u.fieldKind!="message"&&!u.oneof)}}function Oi(e){let u=e.getDefaultValue();return u!==void 0?e.fieldKind=="scalar"&&e.longAsString?u.toString():u:e.fieldKind=="scalar"?F(e.scalar,e.longAsString):e.enum.values[0].number}var wi=0;function $(e){if(Ui(e))return{toMessage:t=>Ge(t),toLocal:t=>Ce(t)};if(e.fieldKind=="message"&&!e.oneof&&Q(e.message)){let t=e.message,n=t.fields[0].localName;return{toMessage:o=>{let s=L(t);return o!==void 0&&(s[n]=o),s},toLocal:o=>o[n]}}let u=e.message;return{toMessage:t=>t===void 0?L(u):t,toLocal:t=>t}}function Ui(e){return e.message.typeName=="google.protobuf.Struct"&&e.parent.typeName!="google.protobuf.Value"}function Ge(e){let u={$typeName:"google.protobuf.Struct",fields:{}};if(J(e))for(let t of Object.keys(e))B(u.fields,t,ur(e[t]));return u}function Ce(e){let u={};for(let t of Object.keys(e.fields))B(u,t,er(e.fields[t]));return u}function er(e){switch(e.kind.case){case"structValue":return Ce(e.kind.value);case"listValue":return e.kind.value.values.map(er);case"nullValue":case void 0:return null;default:return e.kind.value}}function ur(e){let u={$typeName:"google.protobuf.Value",kind:{case:void 0}};switch(typeof e){case"number":u.kind={case:"numberValue",value:e};break;case"string":u.kind={case:"stringValue",value:e};break;case"boolean":u.kind={case:"boolValue",value:e};break;case"object":if(e===null)u.kind={case:"nullValue",value:wi};else if(Array.isArray(e)){let t={$typeName:"google.protobuf.ListValue",values:[]};if(Array.isArray(e))for(let n of e)t.values.push(ur(n));u.kind={case:"listValue",value:t}}else u.kind={case:"structValue",value:Ge(e)};break}return u}function Mn(e){return Object.assign(Object.assign({readUnknownFields:!0,recursionLimit:100},e),{depth:0})}function P(e,u,t){let n=L(e);return Dn(e).read(n,new H(u),Mn(t),u.byteLength),n}var tr=new WeakMap;function Dn(e){let u=tr.get(e);return u===void 0&&(u=Fi(e)),u}function Fi(e){let u=String(e),t=new Map,n={read:Bi(u,t),readGroup:Wi(u,t)};tr.set(e,n);for(let o of e.fields)t.set(o.number,or(o));return n}function Bi(e,u){return(t,n,o,s)=>{var r;if(++o.depth>o.recursionLimit)throw new Error(`cannot decode ${e} from binary: maximum recursion depth of ${o.recursionLimit} reached`);let a=n.pos+s,i=(r=t.$unknown)!==null&&r!==void 0?r:[];for(;n.pos<a;){let[c,l]=n.tag(),f=u.get(c);if(f===void 0){let y=n.skip(l,c,o.recursionLimit-o.depth);o.readUnknownFields&&i.push({no:c,wireType:l,data:y});continue}f(t,n,o,l)}i.length>0&&(t.$unknown=i),o.depth--}}function Wi(e,u){return(t,n,o,s)=>{var r;if(++o.depth>o.recursionLimit)throw new Error(`cannot decode ${e} from binary: maximum recursion depth of ${o.recursionLimit} reached`);let a,i,c=(r=t.$unknown)!==null&&r!==void 0?r:[];for(;n.pos<n.len&&([a,i]=n.tag(),i!=x.EndGroup);){let l=u.get(a);if(l===void 0){let f=n.skip(i,a,o.recursionLimit-o.depth);o.readUnknownFields&&c.push({no:a,wireType:i,data:f});continue}l(t,n,o,i)}if(i!=x.EndGroup||a!==s)throw new Error("invalid end group tag");c.length>0&&(t.$unknown=c),o.depth--}}function nr(e,u,t,n,o){or(t)(e[A],u,o,n)}function or(e){switch(e.fieldKind){case"scalar":return ji(e);case"enum":return Ki(e);case"message":return Hi(e);case"list":return Vi(e);case"map":return Ji(e)}}function ji(e){let u=Ae(e.scalar,e.utf8Validation,e.longAsString),t=e.localName;if(e.oneof){let n=e.oneof.localName;return(o,s)=>{o[n]={case:t,value:u(s)}}}return(n,o)=>{n[t]=u(o)}}function Ki(e){var u;let t=e.localName,n=(u=e.oneof)===null||u===void 0?void 0:u.localName;if(e.enum.open)return n!==void 0?(r,a)=>{r[n]={case:t,value:a.int32()}}:(r,a)=>{r[t]=a.int32()};let o=e.enum.values,s=e.number;return(r,a,i,c)=>{var l;let f=a.int32();if(o.some(y=>y.number===f))n!==void 0?r[n]={case:t,value:f}:r[t]=f;else if(i.readUnknownFields){let y=[];$o(f,y);let E=(l=r.$unknown)!==null&&l!==void 0?l:[];E.push({no:s,wireType:c,data:new Uint8Array(y)}),r.$unknown=E}}}function Hi(e){let u=e.localName,{toMessage:t,toLocal:n}=$(e),o=sr(e);if(e.oneof){let s=e.oneof.localName;return(r,a,i)=>{let c=r[s],l=t(c.case===u?c.value:void 0);o(l,a,i),r[s]={case:u,value:n(l)}}}return(s,r,a)=>{let i=t(s[u]);o(i,r,a),s[u]=n(i)}}function sr(e){let u=Dn(e.message);if(e.delimitedEncoding){let t=e.number;return(n,o,s)=>u.readGroup(n,o,s,t)}return(t,n,o)=>u.read(t,n,o,n.uint32())}function Vi(e){let u=e.localName;if(e.listKind=="message"){let{toMessage:r,toLocal:a}=$(e),i=sr(e);return(c,l,f)=>{let y=r(void 0);i(y,l,f),c[u].push(a(y))}}let t=e.listKind=="enum"?p.INT32:e.scalar,n=e.listKind=="scalar"?e.longAsString:!1,o=Ae(t,e.utf8Validation,n),s=t!=p.STRING&&t!=p.BYTES;return(r,a,i,c)=>{let l=r[u];if(c==x.LengthDelimited&&s){let f=a.uint32()+a.pos;for(;a.pos<f;)l.push(o(a))}else l.push(o(a))}}function Ji(e){let u=e.localName,t=Ae(e.mapKey,e.utf8Validation,!1),n=F(e.mapKey,!1),o,s;switch(e.mapKind){case"scalar":{let r=e.scalar,a=Ae(r,e.utf8Validation,!1);if(o=i=>a(i),r==p.BYTES)s=()=>new Uint8Array(0);else{let i=F(r,!1);s=()=>i}break}case"enum":{let r=e.enum.values[0].number;o=a=>a.int32(),s=()=>r;break}case"message":{let{toMessage:r,toLocal:a}=$(e),i=Dn(e.message).read;o=(c,l,f)=>{let y=r(f);return i(y,c,l,c.uint32()),a(y)},s=()=>a(r(void 0));break}}return(r,a,i)=>{let c=r[u],l,f,y=a.uint32(),E=a.pos+y;for(;a.pos<E;){let[h,M]=a.tag();switch(h){case 1:l=t(a);break;case 2:f=o(a,i,f);break;default:a.skip(M,h,i.recursionLimit-i.depth)}}l===void 0&&(l=n),f===void 0&&(f=s()),B(c,l,f)}}function Ae(e,u,t){switch(e){case p.STRING:return n=>n.string(u);case p.BOOL:return n=>n.bool();case p.DOUBLE:return n=>n.double();case p.FLOAT:return n=>n.float();case p.INT32:return n=>n.int32();case p.INT64:return t?n=>String(n.int64()):n=>n.int64();case p.UINT64:return t?n=>String(n.uint64()):n=>n.uint64();case p.FIXED64:return t?n=>String(n.fixed64()):n=>n.fixed64();case p.BYTES:return n=>n.bytes();case p.FIXED32:return n=>n.fixed32();case p.SFIXED32:return n=>n.sfixed32();case p.SFIXED64:return t?n=>String(n.sfixed64()):n=>n.sfixed64();case p.SINT64:return t?n=>String(n.sint64()):n=>n.sint64();case p.UINT32:return n=>n.uint32();case p.SINT32:return n=>n.sint32()}}function m(e,u){var t;let n=P(Ks,L0(e));return n.messageType.forEach(X0),n.dependency=(t=u?.map(s=>s.proto.name))!==null&&t!==void 0?t:[],Ie(n,s=>u?.find(r=>r.proto.name===s)).getFile(n.name)}var R=m("Ch9nb29nbGUvcHJvdG9idWYvdGltZXN0YW1wLnByb3RvEg9nb29nbGUucHJvdG9idWYiKwoJVGltZXN0YW1wEg8KB3NlY29uZHMYASABKAMSDQoFbmFub3MYAiABKAVChQEKE2NvbS5nb29nbGUucHJvdG9idWZCDlRpbWVzdGFtcFByb3RvUAFaMmdvb2dsZS5nb2xhbmcub3JnL3Byb3RvYnVmL3R5cGVzL2tub3duL3RpbWVzdGFtcHBi+AEBogIDR1BCqgIeR29vZ2xlLlByb3RvYnVmLldlbGxLbm93blR5cGVzYgZwcm90bzM"),rr=v(R,0);function ar(e){return Qi(e.getTime())}function ir(e){return new Date($i(e))}function Qi(e){let u=Math.floor(e/1e3);return L(rr,{seconds:_.parse(u),nanos:(e-u*1e3)*1e6})}function $i(e){return Number(e.seconds)*1e3+Math.round(e.nanos/1e6)}var S=m("Ch5nb29nbGUvcHJvdG9idWYvZHVyYXRpb24ucHJvdG8SD2dvb2dsZS5wcm90b2J1ZiIqCghEdXJhdGlvbhIPCgdzZWNvbmRzGAEgASgDEg0KBW5hbm9zGAIgASgFQoMBChNjb20uZ29vZ2xlLnByb3RvYnVmQg1EdXJhdGlvblByb3RvUAFaMWdvb2dsZS5nb2xhbmcub3JnL3Byb3RvYnVmL3R5cGVzL2tub3duL2R1cmF0aW9ucGL4AQGiAgNHUEKqAh5Hb29nbGUuUHJvdG9idWYuV2VsbEtub3duVHlwZXNiBnByb3RvMw"),Ne=v(S,0);function cr(e){let u=e<0?-1:1,t=Math.abs(e),n=Math.floor(t/1e3),o=(t-n*1e3)*1e6;return L(Ne,{seconds:_.parse(n*u),nanos:o===0?0:o*u})}function y0(e){return Number(e.seconds)*1e3+Math.round(e.nanos/1e6)}var pr=m("Chlnb29nbGUvcHJvdG9idWYvYW55LnByb3RvEg9nb29nbGUucHJvdG9idWYiJgoDQW55EhAKCHR5cGVfdXJsGAEgASgJEg0KBXZhbHVlGAIgASgMQnYKE2NvbS5nb29nbGUucHJvdG9idWZCCEFueVByb3RvUAFaLGdvb2dsZS5nb2xhbmcub3JnL3Byb3RvYnVmL3R5cGVzL2tub3duL2FueXBiogIDR1BCqgIeR29vZ2xlLlByb3RvYnVmLldlbGxLbm93blR5cGVzYgZwcm90bzM");var Yi=2,zi=3,lr={writeUnknownFields:!0};function Xi(e){return e?Object.assign(Object.assign({},lr),e):lr}function a0(e,u,t){let n=new f0;return qn(e)(n,Xi(t),u),n.finish()}var mr=new WeakMap;function qn(e){let u=mr.get(e);return u===void 0&&(u=Zi(e)),u}function Zi(e){let u=e.typeName,t=e.fields.concat().sort((r,a)=>r.number-a.number),n=t[0],o=[],s=(r,a,i)=>{if(i.$typeName!==u&&n!==void 0)throw new N(n,`cannot use ${n} with message ${i.$typeName}`,"ForeignFieldError");for(let l=0;l<o.length;l++)o[l](r,a,i);let c=i.$unknown;if(c!==void 0&&a.writeUnknownFields)for(let l=0;l<c.length;l++){let{no:f,wireType:y,data:E}=c[l];r.tag(f,y).raw(E)}};mr.set(e,s);for(let r of t)o.push(ec(r));return s}function ec(e){switch(e.fieldKind){case"message":case"scalar":case"enum":return uc(e);case"list":return nc(e);case"map":return oc(e)}}function uc(e){let u=tc(e),t=e.localName;if(e.oneof){let n=e.oneof.localName;return(o,s,r)=>{let a=r[n];a.case===t&&u(o,s,a.value)}}if(e.presence!=Yi){let n=e.presence==zi?`cannot encode ${e} to binary: required field not set`:void 0;return(o,s,r)=>{let a=r[t];if(a!==void 0&&Object.prototype.hasOwnProperty.call(r,t))u(o,s,a);else if(n!==void 0)throw new Error(n)}}if(e.fieldKind=="enum"){let n=e.enum.values[0].number;return(o,s,r)=>{let a=r[t];a!==n&&u(o,s,a)}}switch(e.scalar){case p.BOOL:return(n,o,s)=>{let r=s[t];r!==!1&&u(n,o,r)};case p.STRING:return(n,o,s)=>{let r=s[t];r!==""&&u(n,o,r)};case p.BYTES:return(n,o,s)=>{let r=s[t];(!(r instanceof Uint8Array)||r.byteLength>0)&&u(n,o,r)};case p.DOUBLE:case p.FLOAT:return(n,o,s)=>{let r=s[t];Object.is(r,0)||u(n,o,r)};default:return(n,o,s)=>{let r=s[t];r!=0&&u(n,o,r)}}}function tc(e){switch(e.fieldKind){case"message":{let{toMessage:u}=$(e),t=dr(e);return(n,o,s)=>{t(n,o,u(s))}}case"scalar":case"enum":{let u=e.fieldKind=="enum"?p.INT32:e.scalar,t=e.number,n=Oe(u),o=Pe(u,e.parent.typeName,e.name);return(s,r,a)=>{s.tag(t,n),o(s,a)}}}}function nc(e){let u=e.localName,t=e.number;switch(e.listKind){case"message":{let{toMessage:n}=$(e),o=dr(e);return(s,r,a)=>{let i=a[u];for(let c=0;c<i.length;c++)o(s,r,n(i[c]))}}case"scalar":case"enum":{let n=e.listKind=="enum"?p.INT32:e.scalar,o=Pe(n,e.parent.typeName,e.name);if(e.packed)return(r,a,i)=>{let c=i[u];if(c.length!=0){r.tag(t,x.LengthDelimited).fork();for(let l=0;l<c.length;l++)o(r,c[l]);r.join()}};let s=Oe(n);return(r,a,i)=>{let c=i[u];for(let l=0;l<c.length;l++)r.tag(t,s),o(r,c[l])}}}}function oc(e){let u=e.localName,t=e.number,n=sc(e);if(e.mapKind=="message"){let{toMessage:a}=$(e),i=qn(e.message);return(c,l,f)=>{let y=f[u],E=Object.keys(y);for(let h=0;h<E.length;h++){let M=E[h];c.tag(t,x.LengthDelimited).fork(),n(c,M),c.tag(2,x.LengthDelimited).fork(),i(c,l,a(y[M])),c.join(),c.join()}}}let o=e.mapKind=="enum"?p.INT32:e.scalar,s=Oe(o),r=Pe(o,e.parent.typeName,e.name);return(a,i,c)=>{let l=c[u],f=Object.keys(l);for(let y=0;y<f.length;y++){let E=f[y];a.tag(t,x.LengthDelimited).fork(),n(a,E),a.tag(2,s),r(a,l[E]),a.join()}}}function sc(e){let u=Oe(e.mapKey),t=Pe(e.mapKey,e.parent.typeName,e.name),n=rc(e.mapKey);return(o,s)=>{o.tag(1,u),t(o,n(s))}}function rc(e){switch(e){case p.STRING:return u=>u;case p.BOOL:return u=>u==="true"?!0:u==="false"?!1:u;case p.UINT64:case p.FIXED64:return u=>{try{return _.uParse(u)}catch{return u}};case p.INT64:case p.SFIXED64:case p.SINT64:return u=>{try{return _.parse(u)}catch{return u}};default:return u=>{let t=Number.parseInt(u);return Number.isFinite(t)?t:u}}}function Pe(e,u,t){let n=ac(e);return(o,s)=>{try{n(o,s)}catch(r){throw r instanceof Error?new Error(`cannot encode field ${u}.${t} to binary: ${r.message}`):r}}}function ac(e){switch(e){case p.STRING:return(u,t)=>u.string(t);case p.BOOL:return(u,t)=>u.bool(t);case p.DOUBLE:return(u,t)=>u.double(t);case p.FLOAT:return(u,t)=>u.float(t);case p.INT32:return(u,t)=>u.int32(t);case p.INT64:return(u,t)=>u.int64(t);case p.UINT64:return(u,t)=>u.uint64(t);case p.FIXED64:return(u,t)=>u.fixed64(t);case p.BYTES:return(u,t)=>u.bytes(t);case p.FIXED32:return(u,t)=>u.fixed32(t);case p.SFIXED32:return(u,t)=>u.sfixed32(t);case p.SFIXED64:return(u,t)=>u.sfixed64(t);case p.SINT64:return(u,t)=>u.sint64(t);case p.UINT32:return(u,t)=>u.uint32(t);case p.SINT32:return(u,t)=>u.sint32(t)}}function dr(e){let u=e.number,t=qn(e.message);return e.delimitedEncoding?(n,o,s)=>{n.tag(u,x.StartGroup),t(n,o,s),n.tag(u,x.EndGroup)}:(n,o,s)=>{n.tag(u,x.LengthDelimited).fork(),t(n,o,s),n.join()}}function Oe(e){switch(e){case p.BYTES:case p.STRING:return x.LengthDelimited;case p.DOUBLE:case p.FIXED64:case p.SFIXED64:return x.Bit64;case p.FIXED32:case p.SFIXED32:case p.FLOAT:return x.Bit32;default:return x.Varint}}function cc(e,u){if(e.typeUrl==="")return!1;let t=typeof u=="string"?u:u.typeName,n=br(e.typeUrl);return t===n}function vr(e,u){if(e.typeUrl==="")return;let t=u.kind=="message"?u:u.getMessage(br(e.typeUrl));if(!(!t||!cc(e,t)))return P(t,e.value)}function br(e){let u=e.lastIndexOf("/"),t=u>=0?e.substring(u+1):e;if(!t.length)throw new Error(`invalid type url: ${e}`);return t}function gr(e,u,...t){if(t.length==0)return e.extensions[u];let n=t.pop();return t.reduce((o,s)=>o.nestedMessages[s],e.messages[u]).nestedExtensions[n]}var C=m("CiBnb29nbGUvcHJvdG9idWYvZmllbGRfbWFzay5wcm90bxIPZ29vZ2xlLnByb3RvYnVmIhoKCUZpZWxkTWFzaxINCgVwYXRocxgBIAMoCUKFAQoTY29tLmdvb2dsZS5wcm90b2J1ZkIORmllbGRNYXNrUHJvdG9QAVoyZ29vZ2xlLmdvbGFuZy5vcmcvcHJvdG9idWYvdHlwZXMva25vd24vZmllbGRtYXNrcGL4AQGiAgNHUEKqAh5Hb29nbGUuUHJvdG9idWYuV2VsbEtub3duVHlwZXNiBnByb3RvMw");var ie=`bigint${Math.random()}${Math.random()}:`,pc=new RegExp(`"${ie}(-?\\d+)"`,"g"),lc=/"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;function fr(e){try{return we(e,"value")?JSON.stringify(e,(u,t)=>typeof t=="bigint"?ie+t:t).replace(pc,"$1"):JSON.stringify(e)}catch(u){throw u instanceof RangeError?new w(`the value contains itself, or is nested too deeply: ${s0(u)}`,{cause:u}):u}}function Rr(e){let u=JSON.parse(e);if(typeof u=="number")return!Number.isSafeInteger(u)&&/^-?\d+$/.test(e)?BigInt(e):u;if(!/[:,[]\s*-?\d{16}/.test(e))return u;let t=n=>/^-?\d{16,}$/.test(n)&&String(Number(n))!==n;return JSON.parse(e.replace(lc,n=>t(n)?`"${ie}${n}"`:n),(n,o)=>typeof o=="string"&&o.startsWith(ie)?BigInt(o.slice(ie.length)):o)}function ce(e){return Object.prototype.toString.call(e).slice(8,-1)}function we(e,u){if(e===null||typeof e=="string"||typeof e=="boolean"||Number.isFinite(e))return!1;if(typeof e=="bigint")return!0;if(typeof e!="object")throw In(u,typeof e=="number"?String(e):typeof e);if("toJSON"in e&&typeof e.toJSON=="function"){let o=e.toJSON(u);if(o===null&&ce(e)==="Date")throw In(u,"Invalid Date");if(o!==e)return we(o,u)}let t=!1;if(Array.isArray(e)){for(let o of e)t=we(o,u)||t;return t}if(!(e.constructor===Object||ce(e)==="Object"&&!(Symbol.iterator in e)))throw In(u,ce(e));for(let[o,s]of Object.entries(e))s!==void 0&&(t=we(s,o)||t);return t}function In(e,u){let t=u==="Promise"?"await it":"convert it to objects, arrays, texts or finite numbers";return new w(`a value must be JSON or a Uint8Array, but "${e}" has ${u}: ${t}`,{metadata:{field:e}})}var mc="application/octet-stream",dc="application/json",vc=new TextEncoder,bc=new TextDecoder("utf-8",{fatal:!0,ignoreBOM:!0});function Ue(e){return vc.encode(e)}function yr(e){let u=ce(e);return u==="Uint8Array"?{body:new Uint8Array(e),contentType:mc}:u==="ArrayBuffer"?yr(new Uint8Array(e)):{body:Ue(fr(e)),contentType:dc}}function vd(e){let{body:u,contentType:t}=yr(e);return{data:u,contentType:t}}function bd(e,u=""){let t=u===""||/[/+]json\s*(;|$)/i.test(u);if(!t&&!u.startsWith("text/"))return new Uint8Array(e);let n;try{return n=bc.decode(e),t?Rr(n.replace(/^\ufeff/,"")):n}catch{return n??new Uint8Array(e)}}function gd(e){if(e!==void 0){if(!Number.isFinite(e))throw new w(`a duration must be a number of milliseconds, and not ${e}`);return cr(Math.ceil(e))}}function Ln(e){return e?ir(e):new Date(0)}function fd(e,u,t,n=Number.MAX_SAFE_INTEGER){if(Number.isInteger(u)&&u>=t&&u<=n)return u;throw new w(`${e} must be an integer from ${t} to ${n}`,{metadata:{field:e}})}function u0(e){let u=new Uint8Array(e.reduce((n,o)=>n+o.length,0)),t=0;for(let n of e)u.set(n,t),t+=n.length;return u}function Rd(e,u){let t=0;for(;t<e.length&&e.charCodeAt(t)===u.charCodeAt(t);)t++;return(e.codePointAt(t)??-1)-(u.codePointAt(t)??-1)}function hr(e=16){return Array.from(crypto.getRandomValues(new Uint8Array(e)),u=>u.toString(16).padStart(2,"0")).join("")}var Sr=Date.parse("0001-01-01T00:00:00Z"),Er=Date.parse("9999-12-31T23:59:59Z"),_r=-315576e6,xr=315576e6;function Be(e,u){let t=e.fieldKind=="list"?oe(u,e):e.fieldKind=="map"?se(u,e):Cn(e,u);if(t===!0)return;let n;switch(e.fieldKind){case"list":n=`expected ${Dr(e)}, got ${G0(u)}`;break;case"map":n=`expected ${qr(e)}, got ${G0(u)}`;break;default:n=Fe(e,u,t)}return new N(e,n)}function Gn(e,u,t){let n=Cn(e,t);if(n!==!0)return new N(e,`list item #${u+1}: ${Fe(e,t,n)}`)}function Tr(e,u,t){let n=kn(e.mapKey)(u);if(n!==!0)return new N(e,`invalid map key: ${Fe({scalar:e.mapKey},u,n)}`);let o=Cn(e,t);if(o!==!0)return new N(e,`map entry ${G0(u)}: ${Fe(e,t,o)}`)}function Cn(e,u){return e.scalar!==void 0?kn(e.scalar)(u):e.enum!==void 0?e.enum.open?kn(p.INT32)(u):e.enum.values.some(t=>t.number===u):re(u,e.message)}function kn(e){switch(e){case p.DOUBLE:return u=>typeof u=="number";case p.FLOAT:return u=>typeof u!="number"?!1:!Number.isFinite(Math.fround(u))&&Number.isFinite(u)?`${u.toFixed()} out of range`:!0;case p.INT32:case p.SFIXED32:case p.SINT32:return u=>typeof u!="number"||!Number.isInteger(u)?!1:u>fn||u<Rn?`${u.toFixed()} out of range`:!0;case p.FIXED32:case p.UINT32:return u=>typeof u!="number"||!Number.isInteger(u)?!1:u>gn||u<0?`${u.toFixed()} out of range`:!0;case p.BOOL:return u=>typeof u=="boolean";case p.STRING:return u=>typeof u!="string"?!1:Z0().checkUtf8(u)||"invalid UTF8";case p.BYTES:return u=>u instanceof Uint8Array;case p.INT64:case p.SFIXED64:case p.SINT64:return u=>{if(typeof u=="bigint"||typeof u=="number"||typeof u=="string"&&u.length>0)try{return _.parse(u),!0}catch{return`${u} out of range`}return!1};case p.FIXED64:case p.UINT64:return u=>{if(typeof u=="bigint"||typeof u=="number"||typeof u=="string"&&u.length>0)try{return _.uParse(u),!0}catch{return`${u} out of range`}return!1}}}function Fe(e,u,t){return t=typeof t=="string"?`: ${t}`:`, got ${G0(u)}`,e.scalar!==void 0?`expected ${gc(e.scalar)}`+t:e.enum!==void 0?`expected ${e.enum.toString()}`+t:`expected ${Mr(e.message)}`+t}function G0(e){switch(typeof e){case"object":return e===null?"null":e instanceof Uint8Array?`Uint8Array(${e.length})`:Array.isArray(e)?`Array(${e.length})`:oe(e)?Dr(e.field()):se(e)?qr(e.field()):re(e)?Mr(e.desc):ne(e)?`message ${e.$typeName}`:"object";case"string":return e.length>30?"string":`"${e.split('"').join('\\"')}"`;case"boolean":return String(e);case"number":return String(e);case"bigint":return String(e)+"n";default:return typeof e}}function Mr(e){return`ReflectMessage (${e.typeName})`}function Dr(e){switch(e.listKind){case"message":return`ReflectList (${e.message.toString()})`;case"enum":return`ReflectList (${e.enum.toString()})`;case"scalar":return`ReflectList (${p[e.scalar]})`}}function qr(e){switch(e.mapKind){case"message":return`ReflectMap (${p[e.mapKey]}, ${e.message.toString()})`;case"enum":return`ReflectMap (${p[e.mapKey]}, ${e.enum.toString()})`;case"scalar":return`ReflectMap (${p[e.mapKey]}, ${p[e.scalar]})`}}function gc(e){switch(e){case p.STRING:return"string";case p.BOOL:return"boolean";case p.INT64:case p.SINT64:case p.SFIXED64:return"bigint (int64)";case p.UINT64:case p.FIXED64:return"bigint (uint64)";case p.BYTES:return"Uint8Array";case p.DOUBLE:return"number (float64)";case p.FLOAT:return"number (float32)";case p.FIXED32:case p.UINT32:return"number (uint32)";case p.INT32:case p.SFIXED32:case p.SINT32:return"number (int32)"}}function Gr(e,u,t=!0){return new je(e,u,t)}var Ir=new WeakMap,je=class{get sortedFields(){let u=Ir.get(this.desc);if(u)return u;let t=this.desc.fields.concat().sort((n,o)=>n.number-o.number);return Ir.set(this.desc,t),t}constructor(u,t,n=!0){this.lists=new Map,this.maps=new Map,this.check=n,this.desc=u,this.message=this[A]=t??L(u),this.fields=u.fields,this.oneofs=u.oneofs,this.members=u.members}findNumber(u){return this._fieldsByNumber||(this._fieldsByNumber=new Map(this.desc.fields.map(t=>[t.number,t]))),this._fieldsByNumber.get(u)}oneofCase(u){return pe(this.message,u),us(this.message,u)}isSet(u){return pe(this.message,u),ts(this.message,u)}clear(u){pe(this.message,u),rs(this.message,u)}get(u){pe(this.message,u);let t=ns(this.message,u);switch(u.fieldKind){case"list":let n=this.lists.get(u);return(!n||n[A]!==t)&&this.lists.set(u,n=new Pn(u,t,this.check)),n;case"map":let o=this.maps.get(u);return(!o||o[A]!==t)&&this.maps.set(u,o=new On(u,t,this.check)),o;case"message":return Un(u,t,this.check);case"scalar":return t===void 0?F(u.scalar,!1):Fn(u,t);case"enum":return t??u.enum.values[0].number}}set(u,t){if(pe(this.message,u),this.check){let o=Be(u,t);if(o)throw o}let n;u.fieldKind=="message"?n=wn(u,t):se(t)||oe(t)?n=t[A]:n=Bn(u,t),os(this.message,u,n)}getUnknown(){return this.message.$unknown}setUnknown(u){this.message.$unknown=u}};function pe(e,u){if(u.parent.typeName!==e.$typeName)throw new N(u,`cannot use ${u.toString()} with message ${e.$typeName}`,"ForeignFieldError")}var Pn=class{field(){return this._field}get size(){return this._arr.length}constructor(u,t,n){this._field=u,this._arr=this[A]=t,this.check=n}get(u){let t=this._arr[u];return t===void 0?void 0:An(this._field,t,this.check)}set(u,t){if(u<0||u>=this._arr.length)throw new N(this._field,`list item #${u+1}: out of range`);if(this.check){let n=Gn(this._field,u,t);if(n)throw n}this._arr[u]=Lr(this._field,t)}add(u){if(this.check){let t=Gn(this._field,this._arr.length,u);if(t)throw t}this._arr.push(Lr(this._field,u))}clear(){this._arr.splice(0,this._arr.length)}[Symbol.iterator](){return this.values()}keys(){return this._arr.keys()}*values(){for(let u of this._arr)yield An(this._field,u,this.check)}*entries(){for(let u=0;u<this._arr.length;u++)yield[u,An(this._field,this._arr[u],this.check)]}};var On=class{constructor(u,t,n=!0){this.obj=this[A]=t??{},this.check=n,this._field=u}field(){return this._field}set(u,t){if(this.check){let n=Tr(this._field,u,t);if(n)throw n}return B(this.obj,We(u),fc(this._field,t)),this}delete(u){let t=We(u),n=Object.prototype.hasOwnProperty.call(this.obj,t);return n&&delete this.obj[t],n}clear(){for(let u of Object.keys(this.obj))delete this.obj[u]}get(u){let t=ss(this.obj,We(u));return t!==void 0&&(t=Nn(this._field,t,this.check)),t}has(u){return Object.prototype.hasOwnProperty.call(this.obj,We(u))}*keys(){for(let u of Object.keys(this.obj))yield kr(u,this._field.mapKey)}*entries(){for(let u of Object.entries(this.obj))yield[kr(u[0],this._field.mapKey),Nn(this._field,u[1],this.check)]}[Symbol.iterator](){return this.entries()}get size(){return Object.keys(this.obj).length}*values(){for(let u of Object.values(this.obj))yield Nn(this._field,u,this.check)}forEach(u,t){for(let n of this.entries())u.call(t,n[1],n[0],this)}};function wn(e,u){return re(u)?Hs(u.message)&&!e.oneof&&e.fieldKind=="message"?u.message.value:u.desc.typeName=="google.protobuf.Struct"&&e.parent.typeName!="google.protobuf.Value"?Ce(u.message):u.message:u}function Un(e,u,t){return u!==void 0&&(Q(e.message)&&!e.oneof&&e.fieldKind=="message"?u={$typeName:e.message.typeName,value:Fn(e.message.fields[0],u)}:e.message.typeName=="google.protobuf.Struct"&&e.parent.typeName!="google.protobuf.Value"&&J(u)&&(u=Ge(u))),new je(e.message,u,t)}function Lr(e,u){return e.listKind=="message"?wn(e,u):Bn(e,u)}function An(e,u,t){return e.listKind=="message"?Un(e,u,t):Fn(e,u)}function fc(e,u){return e.mapKind=="message"?wn(e,u):Bn(e,u)}function Nn(e,u,t){return e.mapKind=="message"?Un(e,u,t):u}function We(e){return typeof e=="string"||typeof e=="number"?e:String(e)}function kr(e,u){switch(u){case p.STRING:return e;case p.INT32:case p.FIXED32:case p.UINT32:case p.SFIXED32:case p.SINT32:{let t=Number.parseInt(e);if(Number.isFinite(t))return t;break}case p.BOOL:switch(e){case"true":return!0;case"false":return!1}break;case p.UINT64:case p.FIXED64:try{return _.uParse(e)}catch{}break;default:try{return _.parse(e)}catch{}break}return e}function Fn(e,u){switch(e.scalar){case p.INT64:case p.SFIXED64:case p.SINT64:"longAsString"in e&&e.longAsString&&typeof u=="string"&&(u=_.parse(u));break;case p.FIXED64:case p.UINT64:"longAsString"in e&&e.longAsString&&typeof u=="string"&&(u=_.uParse(u));break}return u}function Bn(e,u){switch(e.scalar){case p.INT64:case p.SFIXED64:case p.SINT64:"longAsString"in e&&e.longAsString?u=String(u):(typeof u=="string"||typeof u=="number")&&(u=_.parse(u));break;case p.FIXED64:case p.UINT64:"longAsString"in e&&e.longAsString?u=String(u):(typeof u=="string"||typeof u=="number")&&(u=_.uParse(u));break}return u}function Ke(e,u,t){yc(u,e);let n=Rc(e.$unknown,u),[o,s,r]=He(u),a=Mn(t);for(let i of n)nr(o,new H(i.data),s,i.wireType,a);return r()}function Wn(e,u){let t=e.proto.options;if(!t){let[,,n]=He(u);return n()}return Ke(t,u)}function Rc(e,u){if(e===void 0)return[];if(u.fieldKind==="enum"||u.fieldKind==="scalar"){for(let t=e.length-1;t>=0;--t)if(e[t].no==u.number)return[e[t]];return[]}return e.filter(t=>t.no===u.number)}function He(e,u){let t=e.typeName,n=Object.assign(Object.assign({},e),{kind:"field",parent:e.extendee,localName:t}),o=Object.assign(Object.assign({},e.extendee),{fields:[n],members:[n],oneofs:[]}),s=L(o,u!==void 0?{[t]:u}:void 0);return[Gr(o,s),n,()=>{let r=s[t];if(r===void 0){let a=e.message;return Q(a)?F(a.fields[0].scalar,a.fields[0].longAsString):L(a)}return r}]}function yc(e,u){if(e.extendee.typeName!=u.$typeName)throw new Error(`extension ${e.typeName} can only be applied to message ${e.extendee.typeName}`)}var hc=3,Sc=2,Cr={alwaysEmitImplicit:!1,enumAsInteger:!1,useProtoFieldName:!1};function Ec(e){return e?Object.assign(Object.assign({},Cr),e):Cr}function _c(e,u,t){return Ve(e)(Ec(t),u)}function sv(e,u,t){var n;let o=_c(e,u,t);return JSON.stringify(o,null,(n=t?.prettySpaces)!==null&&n!==void 0?n:0)}var jn=new WeakMap;function Ve(e){let u=jn.get(e);return u===void 0&&(u=xc(e)),u}function xc(e){let u=e.typeName,t=Mc(e);if(t!==void 0){let a=e.fields[0],i=(c,l)=>{if(l.$typeName!==u&&a!==void 0)throw new N(a,`cannot use ${a} with message ${l.$typeName}`,"ForeignFieldError");return t(c,l)};return jn.set(e,i),i}let n=e.fields.concat().sort((a,i)=>a.number-i.number),o=n[0],s=[],r=(a,i)=>{if(i.$typeName!==u&&o!==void 0)throw new N(o,`cannot use ${o} with message ${i.$typeName}`,"ForeignFieldError");let c={};for(let l=0;l<s.length;l++)s[l](a,i,c);return a.registry&&Gc(c,a,a.registry,i,e),c};jn.set(e,r);for(let a of n){let i=Dc(a);s.push(a.jsonName==="__proto__"||a.name==="__proto__"?Tc(i):i)}return r}function Tc(e){return(u,t,n)=>{let o=Object.create(null);e(u,t,o);for(let s of Object.keys(o))B(n,s,o[s])}}function Mc(e){if(e.typeName.startsWith("google.protobuf."))switch(e.typeName){case"google.protobuf.Any":return(u,t)=>Cc(t,u);case"google.protobuf.Timestamp":return(u,t)=>Pc(t);case"google.protobuf.Duration":return(u,t)=>Ac(t);case"google.protobuf.FieldMask":return(u,t)=>Nc(t);case"google.protobuf.Struct":return(u,t)=>wr(t);case"google.protobuf.Value":return(u,t)=>Vn(t);case"google.protobuf.ListValue":return(u,t)=>Ur(t);default:if(Q(e)){let u=e.fields[0],t=u.localName,n=F(u.scalar,!1),o=Je(u);return(s,r)=>{let a=r[t];return o(s,a===void 0?n:a)}}return}}function Dc(e){switch(e.fieldKind){case"scalar":case"enum":case"message":return qc(e);case"list":case"map":{let u=e.fieldKind=="list"?Pr(e):Or(e),t=e.name,n=e.jsonName,o=e.localName;return(s,r,a)=>{let i=u(s,r[o]);i!==void 0&&(a[s.useProtoFieldName?t:n]=i)}}}}function qc(e){let u=Nr(e),t=e.name,n=e.jsonName,o=e.localName;if(e.oneof){let s=e.oneof.localName;return(r,a,i)=>{let c=a[s];c.case===o&&(i[r.useProtoFieldName?t:n]=u(r,c.value))}}if(e.presence!=Sc){let s=e.presence==hc?`cannot encode ${e} to JSON: required field not set`:void 0;return(r,a,i)=>{let c=a[o];if(c!==void 0&&Object.prototype.hasOwnProperty.call(a,o))i[r.useProtoFieldName?t:n]=u(r,c);else if(s!==void 0)throw new Error(s)}}if(e.fieldKind=="enum"){let s=e.enum.values[0].number;return(r,a,i)=>{let c=a[o];(c!==s||r.alwaysEmitImplicit)&&(i[r.useProtoFieldName?t:n]=u(r,c))}}switch(e.scalar){case p.BOOL:return(s,r,a)=>{let i=r[o];(i!==!1||s.alwaysEmitImplicit)&&(a[s.useProtoFieldName?t:n]=u(s,i))};case p.STRING:return(s,r,a)=>{let i=r[o];(i!==""||s.alwaysEmitImplicit)&&(a[s.useProtoFieldName?t:n]=u(s,i))};case p.BYTES:return(s,r,a)=>{let i=r[o];(!(i instanceof Uint8Array)||i.byteLength>0||s.alwaysEmitImplicit)&&(a[s.useProtoFieldName?t:n]=u(s,i))};case p.DOUBLE:case p.FLOAT:return(s,r,a)=>{let i=r[o];(!Object.is(i,0)||s.alwaysEmitImplicit)&&(a[s.useProtoFieldName?t:n]=u(s,i))};default:return(s,r,a)=>{let i=r[o];(i!=0||s.alwaysEmitImplicit)&&(a[s.useProtoFieldName?t:n]=u(s,i))}}}function Ic(e){switch(e.fieldKind){case"scalar":case"enum":case"message":return Nr(e);case"list":return Pr(e);case"map":return Or(e)}}function Nr(e){switch(e.fieldKind){case"scalar":return Je(e);case"enum":return Hn(e);case"message":return Kn(e)}}function Kn(e){let{toMessage:u}=$(e),t=Ve(e.message);return(n,o)=>t(n,u(o))}function Pr(e){let u=Lc(e);return(t,n)=>{let o=n;if(o.length==0&&!t.alwaysEmitImplicit)return;let s=[];for(let r=0;r<o.length;r++)s.push(u(t,o[r]));return s}}function Lc(e){switch(e.listKind){case"scalar":return Je(e);case"enum":return Hn(e);case"message":return Kn(e)}}function Or(e){let u=kc(e);return(t,n)=>{let o=n,s=Object.keys(o);if(s.length==0&&!t.alwaysEmitImplicit)return;let r={};for(let a=0;a<s.length;a++){let i=s[a];B(r,i,u(t,o[i]))}return r}}function kc(e){switch(e.mapKind){case"scalar":return Je(e);case"enum":return Hn(e);case"message":return Kn(e)}}function Hn(e){let u=e.enum;return u.typeName=="google.protobuf.NullValue"?(t,n)=>{if(typeof n!="number")throw Ar(u,n);return null}:(t,n)=>{var o,s;if(typeof n!="number")throw Ar(u,n);return t.enumAsInteger?n:(s=(o=u.value[n])===null||o===void 0?void 0:o.jsonName)!==null&&s!==void 0?s:n}}function Ar(e,u){return new Error(`cannot encode ${e} to JSON: expected number, got ${G0(u)}`)}function Je(e){switch(e.scalar){case p.INT32:case p.SFIXED32:case p.SINT32:case p.FIXED32:case p.UINT32:return(u,t)=>{if(typeof t!="number")throw C0(e,t);return t};case p.FLOAT:case p.DOUBLE:return(u,t)=>{if(typeof t!="number")throw C0(e,t);return Number.isNaN(t)?"NaN":t===Number.POSITIVE_INFINITY?"Infinity":t===Number.NEGATIVE_INFINITY?"-Infinity":t};case p.STRING:return(u,t)=>{if(typeof t!="string")throw C0(e,t);return t};case p.BOOL:return(u,t)=>{if(typeof t!="boolean")throw C0(e,t);return t};case p.UINT64:case p.FIXED64:case p.INT64:case p.SFIXED64:case p.SINT64:return(u,t)=>{if(typeof t=="bigint"||typeof t=="string"||typeof t=="number"&&Number.isInteger(t))return t.toString();throw C0(e,t)};case p.BYTES:return(u,t)=>{if(t instanceof Uint8Array)return Wo(t);throw C0(e,t)}}}function C0(e,u){var t;return new Error(`cannot encode ${e} to JSON: ${(t=Be(e,u))===null||t===void 0?void 0:t.message}`)}function Gc(e,u,t,n,o){let s=n.$unknown;if(s===void 0)return;let r=new Set;for(let a=0;a<s.length;a++){let{no:i}=s[a];if(!r.has(i)){r.add(i);let c=t.getExtensionFor(o,i);if(!c)continue;let l=Ke(n,c),[f,y]=He(c,l),E=f[A],h=Ic(y)(u,E[y.localName]);h!==void 0&&(e[c.jsonName]=h)}}}function Cc(e,u){if(e.typeUrl==="")return{};let{registry:t}=u,n,o;if(t&&(n=vr(e,t),n&&(o=t.getMessage(n.$typeName))),!o||!n)throw new Error(`cannot encode message ${e.$typeName} to JSON: "${e.typeUrl}" is not in the type registry`);let s=Vs(o)?{value:Ve(o)(u,n)}:Ve(o)(u,n);return s["@type"]=e.typeUrl,s}function Ac(e){let u=Number(e.seconds),t=e.nanos;if(u>xr||u<_r)throw new Error(`cannot encode message ${e.$typeName} to JSON: value out of range`);if(u>0&&t<0||u<0&&t>0)throw new Error(`cannot encode message ${e.$typeName} to JSON: nanos sign must match seconds sign`);let n=e.seconds.toString();if(t!==0){let o=Math.abs(t).toString();o="0".repeat(9-o.length)+o,o.substring(3)==="000000"?o=o.substring(0,3):o.substring(6)==="000"&&(o=o.substring(0,6)),n+="."+o,t<0&&u==0&&(n="-"+n)}return n+"s"}function Nc(e){return e.paths.map(u=>{if(Ko(Z(u))!==u)throw new Error(`cannot encode message ${e.$typeName} to JSON: lowerCamelCase of path name "${u}" is irreversible`);return Z(u)}).join(",")}function wr(e){let u={},t=Object.keys(e.fields);for(let n=0;n<t.length;n++){let o=t[n];B(u,o,Vn(e.fields[o]))}return u}function Vn(e){switch(e.kind.case){case"nullValue":return null;case"numberValue":if(!Number.isFinite(e.kind.value))throw new Error(`${e.$typeName} cannot be NaN or Infinity`);return e.kind.value;case"boolValue":return e.kind.value;case"stringValue":return e.kind.value;case"structValue":return wr(e.kind.value);case"listValue":return Ur(e.kind.value);default:throw new Error(`${e.$typeName} must have a value`)}}function Ur(e){return e.values.map(Vn)}function Pc(e){let u=Number(e.seconds)*1e3;if(u<Sr||u>Er)throw new Error(`cannot encode message ${e.$typeName} to JSON: must be from 0001-01-01T00:00:00Z to 9999-12-31T23:59:59Z inclusive`);if(e.nanos<0)throw new Error(`cannot encode message ${e.$typeName} to JSON: nanos must not be negative`);if(e.nanos>999999999)throw new Error(`cannot encode message ${e.$typeName} to JSON: nanos must not be greater than 999999999`);let t="Z";if(e.nanos>0){let n=(e.nanos+1e9).toString().substring(1);n.substring(3)==="000000"?t="."+n.substring(0,3)+"Z":n.substring(6)==="000"?t="."+n.substring(0,6)+"Z":t="."+n+"Z"}return new Date(u).toISOString().replace(".000Z",t)}function S0(e,u){return e?.aborted?u():e?.addEventListener("abort",u,{once:!0}),()=>e?.removeEventListener("abort",u)}var Y=class{#e=new Set;#u;notify(){for(let u of this.#e)u()}fail(u){this.#u??={error:u},this.notify()}async until(u,t){for(;;){if(t?.throwIfAborted(),u())return;if(this.#u)throw this.#u.error;await new Promise(n=>{let o=()=>{this.#e.delete(o),s(),n()},s=S0(t,o);this.#e.add(o)})}}async atMost(u,t,n){let o=!1,s=setTimeout(()=>{o=!0,this.notify()},u);await this.until(()=>o||t(),n).finally(()=>clearTimeout(s))}};function Dv(e,u){return new Y().atMost(e,()=>!1,u)}function Fr(e){return Math.min(50*2**e,1e3)*(.5+Math.random())}function Br(e){let u=!1;return()=>{u||(u=!0,queueMicrotask(()=>{u=!1,e()}))}}var h0=class{#e=[];#u=[];get length(){return this.#e.length+this.#u.length}push(u){this.#u.push(u)}peek(){return this.#e.length>0?this.#e.at(-1):this.#u[0]}shift(){return this.#e.length===0&&(this.#e=this.#u.splice(0).reverse()),this.#e.pop()}takeAll(){return this.#e.splice(0).reverse().concat(this.#u.splice(0))}};var Oc=2e3,wc=1e4,Jn=100,Qn=1e4,Uc=2e3,Fc=250,Qe=class{constructor(u,t){this.source=u;this.retryForMs=t}source;retryForMs;isProven=!1;#e;#u=0;#t=1/0;#n=0;#o=Jn;#a=!1;#c;#r;#s=new Set;#i;get canRenew(){return typeof this.source!="string"}async get(){if(typeof this.source=="string")return this.#e??=Wr(this.source);if(this.#l(),(this.#e===void 0||Date.now()>=this.#t)&&await this.#r,this.#e===void 0)throw this.#c;return this.#e}discard(u,t=this.#e){t===void 0||t!==this.#e||(this.#e=void 0,this.#c=u,this.#n=0,this.#a=Date.now()-this.#u<Uc,this.#a&&this.#d(u))}hold(u){return this.#s.add(u),this.#p(),()=>{this.#s.delete(u),this.#p()}}#p(){if(clearTimeout(this.#i),this.#s.size===0||this.#r||!this.canRenew)return;let u=()=>{this.#l(),this.#p()};this.#i=setTimeout(u,Math.max(0,Math.min(this.#n-Date.now(),Qn)))}#l(){let u=this.#n-Date.now();u>0&&(this.#e!==void 0||u<=Qn)||(this.#r??=this.#m().finally(()=>{this.#r=void 0,this.#p()}))}async#m(){let u=Math.max(Oc,Math.min(this.retryForMs,this.#u?wc:1/0)),t=!1,n,o=async()=>{let r=Wr(typeof this.source=="string"?this.source:await this.source());(!t||this.#e===void 0)&&this.#v(r)},s=new Promise((r,a)=>n=setTimeout(a,u,`no result in ${u} ms`));try{await Promise.race([o(),s])}catch(r){r instanceof xe?this.#g(r):r instanceof r0&&!this.isProven?this.#d(r):this.#d(new M0(`the function \`token\` failed: ${s0(r)}`,{cause:r}))}finally{t=!0,clearTimeout(n)}}#v(u){let t=Date.now();if((this.#e!==void 0||!this.#a)&&(this.#o=Jn),u!==this.#e){this.#e=u,this.#u=t,this.#t=t+Bc(u);for(let n of this.#s)n.renewed(u)}this.#n=t<this.#t?t+Math.max((this.#t-t)/2,Fc):1/0}#g(u){this.#e=void 0,this.#d(u);for(let t of this.#s)t.signedOut(u)}#d(u){this.#c=u,this.#n=this.#u||this.#o>Jn?Date.now()+this.#o:0,this.#o=Math.min(2*this.#o,Qn)}};function Wr(e){if(typeof e!="string")throw new TypeError(`a token must be a string, and not ${typeof e}`);if(/^[!-~]*$/.test(e.trim()))return e.trim();throw new r0("the token has spaces or unusual characters: check the option `token` or CONCLAVE_TOKEN")}function Bc(e){try{let{exp:u,iat:t=-1/0}=JSON.parse(new TextDecoder().decode(L0(e.split(".")[1]??""))),n=u*1e3-Date.now(),o=(u-t)*1e3;return(n>0&&n<o?n:o)||1/0}catch{return 1/0}}var i0="1.10.0";var jr=/^(\d+)\.(\d+)\.(\d+)(-(.+))?$/;function Wc(e){let u=new Set([e]),t=new Set,n=e.match(jr);if(!n)return()=>!1;let o={major:+n[1],minor:+n[2],patch:+n[3],prerelease:n[4]};if(o.prerelease!=null)return function(i){return i===e};function s(a){return t.add(a),!1}function r(a){return u.add(a),!0}return function(i){if(u.has(i))return!0;if(t.has(i))return!1;let c=i.match(jr);if(!c)return s(i);let l={major:+c[1],minor:+c[2],patch:+c[3],prerelease:c[4]};return l.prerelease!=null||o.major!==l.major?s(i):o.major===0?o.minor===l.minor&&o.patch<=l.patch?r(i):s(i):o.minor<=l.minor?r(i):s(i)}}var Kr=Wc(i0);var jc=i0.split(".")[0],$e=Symbol.for(`opentelemetry.js.api.${jc}`),Ye=typeof globalThis=="object"?globalThis:typeof self=="object"?self:typeof window=="object"?window:typeof global=="object"?global:{};function Kc(){return Object.defineProperty({},"version",{value:i0,enumerable:!0,writable:!1,configurable:!1})}function A0(e,u,t,n=!1){var o;let s=Ye[$e]=(o=Ye[$e])!==null&&o!==void 0?o:Kc();if(!n&&s[e]){let r=new Error(`@opentelemetry/api: Attempted duplicate registration of API: ${e}`);return t.error(r.stack||r.message),!1}if(s.version!=="1.10.0"){let r=new Error(`@opentelemetry/api: Registration of version v${s.version} for ${e} does not match previously registered API v${i0}`);return t.error(r.stack||r.message),!1}return s[e]=u,t.debug(`@opentelemetry/api: Registered a global for ${e} v${i0}.`),!0}var Hr;function t0(e){let u=Ye[$e];if(u!=null){if(u!==Hr){if(!u.version||!Kr(u.version))return;Hr=u}return u[e]}}function N0(e,u){u.debug(`@opentelemetry/api: Unregistering a global for ${e} v${i0}.`);let t=Ye[$e];t&&delete t[e]}var Vr=class{constructor(e){this._namespace=e.namespace||"DiagComponentLogger"}debug(...e){return le("debug",this._namespace,e)}error(...e){return le("error",this._namespace,e)}info(...e){return le("info",this._namespace,e)}warn(...e){return le("warn",this._namespace,e)}verbose(...e){return le("verbose",this._namespace,e)}};function le(e,u,t){let n=t0("diag");if(n)return n[e](u,...t)}function Jr(e,u){e<0?e=0:e>9999&&(e=9999),u=u||{};function t(n,o){let s=u[n];return typeof s=="function"&&e>=o?s.bind(u):function(){}}return{error:t("error",30),warn:t("warn",50),info:t("info",60),debug:t("debug",70),verbose:t("verbose",80)}}var Hc="diag",n0=class Qr{static instance(){return this._instance||(this._instance=new Qr),this._instance}constructor(){function u(o){return function(...s){let r=t0("diag");if(r)return r[o](...s)}}let t=this,n=(o,s={logLevel:60})=>{var r;if(o===t){var a;let f=new Error("Cannot use diag as the logger for itself. Please use a DiagLogger implementation like ConsoleDiagLogger or a custom implementation");return t.error((a=f.stack)!==null&&a!==void 0?a:f.message),!1}typeof s=="number"&&(s={logLevel:s});let i=t0("diag"),c=Jr((r=s.logLevel)!==null&&r!==void 0?r:60,o);if(i&&!s.suppressOverrideMessage){var l;let f=(l=new Error().stack)!==null&&l!==void 0?l:"<failed to generate stacktrace>";i.warn(`Current logger will be overwritten from ${f}`),c.warn(`Current logger will overwrite one already registered from ${f}`)}return A0("diag",c,t,!0)};t.setLogger=n,t.disable=()=>{N0(Hc,t)},t.createComponentLogger=o=>new Vr(o),t.verbose=u("verbose"),t.debug=u("debug"),t.info=u("info"),t.warn=u("warn"),t.error=u("error")}};var $r=class me{constructor(u){this._entries=u?new Map(u):new Map}getEntry(u){let t=this._entries.get(u);if(t)return Object.assign({},t)}getAllEntries(){return Array.from(this._entries.entries())}setEntry(u,t){let n=new me(this._entries);return n._entries.set(u,t),n}removeEntry(u){let t=new me(this._entries);return t._entries.delete(u),t}removeEntries(...u){let t=new me(this._entries);for(let n of u)t._entries.delete(n);return t}clear(){return new me}};var Yv=n0.instance();function Yr(e={}){return new $r(new Map(Object.entries(e)))}function zr(e){return Symbol.for(e)}var Xr=new class $n{constructor(u){let t=this;t._currentContext=u?new Map(u):new Map,t.getValue=n=>t._currentContext.get(n),t.setValue=(n,o)=>{let s=new $n(t._currentContext);return s._currentContext.set(n,o),s},t.deleteValue=n=>{let o=new $n(t._currentContext);return o._currentContext.delete(n),o}}};var Zr={get(e,u){if(e!=null)return e[u]},keys(e){return e==null?[]:Object.keys(e)}},ea={set(e,u,t){e!=null&&(e[u]=t)}};var ua=class{active(){return Xr}with(e,u,t,...n){return u.call(t,...n)}bind(e,u){return u}enable(){return this}disable(){return this}attach(e){return{dispose(){}}}};var Yn="context",Vc=new ua,Jc=Object.freeze({dispose:()=>{}}),ze=class ta{constructor(){this._attachUnsupportedWarned=!1}static getInstance(){return this._instance||(this._instance=new ta),this._instance}setGlobalContextManager(u){return A0(Yn,u,n0.instance())}active(){return this._getContextManager().active()}with(u,t,n,...o){return this._getContextManager().with(u,t,n,...o)}bind(u,t){return this._getContextManager().bind(u,t)}attach(u){let t=this._getContextManager();return t.attach?t.attach(u):(this._attachUnsupportedWarned||(this._attachUnsupportedWarned=!0,n0.instance().warn("The current ContextManager does not implement attach(). The context will not be attached. Use a ContextManager that supports attach() (e.g. AsyncLocalStorageContextManager) or use with()/bind() instead.")),Jc)}_getContextManager(){return t0(Yn)||Vc}disable(){this._getContextManager().disable(),N0(Yn,n0.instance())}};var zn=ze.getInstance();var na=class{inject(e,u){}extract(e,u){return e}fields(){return[]}};var Xn=zr("OpenTelemetry Baggage Key");function Zn(e){return e.getValue(Xn)||void 0}function oa(){return Zn(ze.getInstance().active())}function sa(e,u){return e.setValue(Xn,u)}function ra(e){return e.deleteValue(Xn)}var eo="propagation",Qc=new na,aa=class ia{constructor(){this.createBaggage=Yr,this.getBaggage=Zn,this.getActiveBaggage=oa,this.setBaggage=sa,this.deleteBaggage=ra}static getInstance(){return this._instance||(this._instance=new ia),this._instance}setGlobalPropagator(u){return A0(eo,u,n0.instance())}inject(u,t,n=ea){return this._getGlobalPropagator().inject(u,t,n)}extract(u,t,n=Zr){return this._getGlobalPropagator().extract(u,t,n)}fields(){return this._getGlobalPropagator().fields()}disable(){N0(eo,n0.instance())}_getGlobalPropagator(){return t0(eo)||Qc}};var uo=aa.getInstance();function de(e){let u={};return uo.inject(zn.active(),u),{...u,...e}}var Ib="conclave.v1.ProjectService/GetCaller";function o0(e,u){let t="check that it runs, and that the option `address` or CONCLAVE_ADDRESS has its scheme, host and port"+(e.protocol==="https:"?"; in Node, a private CA needs the option `tls` or CONCLAVE_TLS_CA":"");return new W(`no answer from a gateway at ${e.href} (${s0(u)}): ${t}`,{cause:u})}var Xe=5,$c=17<<20,to=128;function P0(e){return Uint8Array.of(0,e>>>24,e>>>16,e>>>8,e)}var Ze=class{#e=[];#u=0;#t=Xe;*push(u){if(this.#e.push(u),this.#u+=u.length,this.#u<this.#t)return;let t=u0(this.#e),n=new DataView(t.buffer);for(;;){if(this.#t=Xe+(t.length<Xe?0:n.getUint32(t.byteOffset+1)),this.#t>$c)throw new Error("the response is not gRPC");if(t.length<this.#t)break;yield[n.getUint8(t.byteOffset),t.subarray(Xe,this.#t)],t=t.subarray(this.#t)}this.#e=[t],this.#u=t.length}};function g(e,u,...t){if(t.length>0)throw new Error;return e.services[u]}var E0=m(btoa(`
google/rpc/status.proto
google.rpc"N
Status\f
code (
\x07message (	%
\x07details (\v2.google.protobuf.AnyBE

google.rpcZ7google.golang.org/genproto/googleapis/rpc/status;statusbproto3`),[pr]),ca=v(E0,0);var pa=`OK CANCELLED UNKNOWN INVALID_ARGUMENT DEADLINE_EXCEEDED NOT_FOUND ALREADY_EXISTS PERMISSION_DENIED
  RESOURCE_EXHAUSTED FAILED_PRECONDITION ABORTED OUT_OF_RANGE UNIMPLEMENTED INTERNAL UNAVAILABLE DATA_LOSS
  UNAUTHENTICATED`.split(/\s+/),Yc="set the option `token` or CONCLAVE_TOKEN to a token from `conclave dev` or `conclave token create`";function _0(e){let u=a=>e.details.find(({typeUrl:i})=>i.endsWith(`/google.rpc.${a}`))?.value,t=u("ErrorInfo"),[n]=oo(u("RetryInfo"),1),o=no(t,1),s=pa[e.code]??"UNKNOWN",r=s==="UNAUTHENTICATED"?`${e.message}; ${Yc}`:e.message;return new(Te.get(o)??d)(r,{reason:o,code:s,metadata:Object.fromEntries(oo(t,3).map(a=>[no(a,1),no(a,2)])),retryAfterMs:n&&y0(P(Ne,n))})}function la(e){let u=pa[Number(e["grpc-status"])]??"UNKNOWN";if(u==="OK")return;let t=e["grpc-status-details-bin"],n=String(e["grpc-message"]??u);try{return typeof t=="string"?_0(P(ca,L0(t))):new d(decodeURIComponent(n),{code:u})}catch(o){return new d(n,{code:u,cause:o})}}function ma(e){let u=new TextDecoder().decode(e).matchAll(/^([\w-]+): *(.*)$/gm);return Object.fromEntries(Array.from(u,([,t="",n=""])=>[t.toLowerCase(),n]))}function oo(e,u){let t=new H(e??new Uint8Array),n=[];for(;t.pos<t.len;){let[o,s]=t.tag();o===u&&s===x.LengthDelimited?n.push(t.bytes()):t.skip(s,o)}return n}function no(e,u){return new TextDecoder().decode(oo(e,u)[0])}var zc=["UNAVAILABLE","DEADLINE_EXCEEDED","CANCELLED","INTERNAL","UNKNOWN"],Xc=6;function x0(e){return e instanceof d&&zc.includes(e.code)}function so(e){return`${e.parent.typeName}/${e.name}`}var da=class{constructor(u,t,n,o){this.address=u;this.transport=t;this.retryForMs=o;this.credential=new Qe(n,o)}address;transport;retryForMs;hasAnswered=!1;credential;#e=new Set;#u=new Set;#t;#n=new AbortController;get closing(){return this.#n.signal}afterTurn(u){(this.transport.afterTurn??queueMicrotask)(u)}async open(u,t,n,o=de()){let s={...o};if(this.#t)throw this.#t;let r=await this.credential.get();if(r&&(s.authorization=`Bearer ${r}`),this.#t||await this.transport.prepare?.(s),this.#t)throw this.#t;let a=y=>{this.#e.delete(f)&&(y?.reason&&(this.hasAnswered=!0),y?.code==="UNAUTHENTICATED"&&this.credential.discard(y,r),f.wire.cancel(),n.end(y))},i=new Ze,c=y=>{try{for(let[E,h]of this.#e.has(f)?i.push(y):[])this.hasAnswered=!0,this.credential.isProven||=E!==to,E===to?a(la(ma(h))):this.#e.has(f)&&n.message(h)}catch(E){a(o0(this.address,E))}},l={path:so(u),headers:s,isLong:t==="long",outlivesPage:t==="after the page",isStream:u.methodKind!=="unary"},f={wire:this.transport.open(l,{data:c,end:a}),token:r,finish:a};return this.#e.add(f),f}async pause(u,t){if(this.#t)throw this.#t;let n=new Y;this.#u.add(n),await n.atMost(u,()=>!1,t).finally(()=>this.#u.delete(n))}close(){this.#t=new K("the client is closed"),this.#n.abort(this.#t);for(let u of this.#e)u.finish(this.#t);for(let u of this.#u)u.fail(this.#t)}},c0=class{constructor(u){this.connection=u}connection;#e=0;#u=0;#t;get areExhausted(){return this.#t??=performance.now(),performance.now()-this.#t>=this.connection.retryForMs}allow(u){let{canRenew:t,isProven:n}=this.connection.credential;return u instanceof D0?t&&this.#u<Xc:u instanceof H0||u instanceof r0&&n?t:u instanceof b0||u instanceof Y0||u instanceof v0?!0:x0(u)&&this.connection.hasAnswered}pauseAfter(u,t){return u instanceof D0&&this.#u++,this.connection.pause(u.retryAfterMs+Fr(this.#e++),t)}reset(){this.#e=this.#u=0,this.#t=void 0}};var j=m(btoa(`
conclave/v1/job.proto\vconclave.v1"
Job

id (	$
state (2.conclave.v1.JobState
\x07attempt (\r
sender (	'
\bprogress (\v2.conclave.v1.JobValue%
result (\v2.conclave.v1.JobValue\r
error\x07 (	.
\vkeep_result\b (\v2.google.protobuf.Duration/
\vexpire_time	 (\v2.google.protobuf.Timestamp#
waits
 (\v2.conclave.v1.JobStep
	last_step\v (\r
open_wait_count\f (\r
parent\r (	\f
etag (	"©
\x07JobStep\f
name (	'
kind (2.conclave.v1.JobStep.Kind)
state (2.conclave.v1.JobStep.State
number (\r$
value (\v2.conclave.v1.JobValue(
time (\v2.google.protobuf.Timestamp/
\vexpire_time\x07 (\v2.google.protobuf.Timestamp
signal\b (	
	signaller	 (	\r
child
 (	
nested\v (\b\v
job\f (	"\\
Kind
KIND_UNSPECIFIED\0\r
	KIND_WORK

KIND_SLEEP
\vKIND_SIGNAL

KIND_CHILD"~
State
STATE_UNSPECIFIED\0

STATE_OPEN
STATE_COMPLETE
\fSTATE_FAILED
STATE_CANCELLED
STATE_TIMED_OUT".
\bJobValue\f
data (\f
\fcontent_type (	"*

JobAttempt\v
job (	
\x07attempt (\r*°
\bJobState
JOB_STATE_UNSPECIFIED\0
JOB_STATE_WAITING
JOB_STATE_RUNNING
JOB_STATE_COMPLETE
JOB_STATE_FAILED
JOB_STATE_CANCELLED
JOB_STATE_PARKEDB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[S,R]);var Zc=(s=>(s[s.UNSPECIFIED=0]="UNSPECIFIED",s[s.WORK=1]="WORK",s[s.SLEEP=2]="SLEEP",s[s.SIGNAL=3]="SIGNAL",s[s.CHILD=4]="CHILD",s))(Zc||{});var ep=(r=>(r[r.UNSPECIFIED=0]="UNSPECIFIED",r[r.OPEN=1]="OPEN",r[r.COMPLETE=2]="COMPLETE",r[r.FAILED=3]="FAILED",r[r.CANCELLED=4]="CANCELLED",r[r.TIMED_OUT=5]="TIMED_OUT",r))(ep||{});var up=(a=>(a[a.UNSPECIFIED=0]="UNSPECIFIED",a[a.WAITING=1]="WAITING",a[a.RUNNING=2]="RUNNING",a[a.COMPLETE=3]="COMPLETE",a[a.FAILED=4]="FAILED",a[a.CANCELLED=5]="CANCELLED",a[a.PARKED=6]="PARKED",a))(up||{});var O0=m(btoa(`
conclave/v1/stream.proto\vconclave.v1"Ï
Stream\f
path (	
\fcontent_type (	'
state (2.conclave.v1.StreamState\r
error (	
\fstart_offset (

end_offset ('
writer\x07 (\v2.conclave.v1.JobAttempt&
ttl\b (\v2.google.protobuf.Duration/
\vcreate_time	 (\v2.google.protobuf.Timestamp/
\vupdate_time
 (\v2.google.protobuf.Timestamp\f
etag\v (	"¢
\vStreamPiece\f
data (\f
\vnext_offset (
	restarted (\b
\x07attempt (\r'
state (2.conclave.v1.StreamState\r
error (	
\fcontent_type\x07 (	*
\vStreamState
STREAM_STATE_UNSPECIFIED\0
STREAM_STATE_OPEN
STREAM_STATE_COMPLETE
STREAM_STATE_FAILED
STREAM_STATE_CANCELLEDB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[j,S,R]);var tp=(s=>(s[s.UNSPECIFIED=0]="UNSPECIFIED",s[s.OPEN=1]="OPEN",s[s.COMPLETE=2]="COMPLETE",s[s.FAILED=3]="FAILED",s[s.CANCELLED=4]="CANCELLED",s))(tp||{});var ro=m(btoa(`
conclave/v1/cluster.proto\vconclave.v1"É
\rClusterStatus

id (	(
time (\v2.google.protobuf.Timestamp,
\x07verdict (\v2\x1B.conclave.v1.ClusterVerdict
\vreplication (\r'
hosts (\v2.conclave.v1.ClusterHost)
shards (\v2.conclave.v1.ClusterShard1
metadata_group\x07 (\v2.conclave.v1.ClusterShard'
moves\b (\v2.conclave.v1.ClusterMove

moves_done	 (
\fmoves_paused
 (	-
\bgateways\v (\v2\x1B.conclave.v1.ClusterGateway(
\x07samples\f (\v2.conclave.v1.LoadSample)
events\r (\v2.conclave.v1.ClusterEvent4
last_backup_time (\v2.google.protobuf.Timestamp
\bregroups (\b
regrouping_advice (	"p
ClusterVerdict.
\bseverity (2.conclave.v1.ClusterSeverity
\x07summary (	\r
cause (	
advice (	"Ï
\vClusterHost\f
name (	
\fdisplay_name (	
\x07address (	\f
zone (	-
state (2.conclave.v1.ClusterHost.State
\x07problem (	
\bdraining\x07 (\b-
	down_time\b (\v2.google.protobuf.Timestamp
\x07version	 (	
\breplicas
 (\r\r
leads\v (\r#
disk\f (\v2.conclave.v1.HostDisk+
stop\r (2.conclave.v1.ClusterHost.Stop
\vstop_reason (	
refused_projects (	
\fdisk_problem (	"f
State
STATE_UNSPECIFIED\0
\rSTATE_SERVING
STATE_NOT_READY

STATE_DOWN

STATE_LOST"K
Stop
STOP_UNSPECIFIED\0\r
	STOP_SAFE\r
	STOP_WAIT
\vSTOP_UNSAFE"J
\bHostDisk
\vtotal_bytes (

free_bytes (
\rreserve_bytes ("
\fClusterShard.
state (2.conclave.v1.ClusterShard.State-
\breplicas (\v2\x1B.conclave.v1.ClusterReplica
writes_per_second (
group (\rH\0"i
State
STATE_UNSPECIFIED\0
\rSTATE_HEALTHY
STATE_DEGRADED
STATE_ELECTING

STATE_DOWNB\b
_group"·
ClusterReplica\f
host (\r.
role (2 .conclave.v1.ClusterReplica.Role"g
Role
ROLE_UNSPECIFIED\0
\vROLE_LEADER
\rROLE_FOLLOWER
ROLE_REBUILDING
\fROLE_MISSING"Ï
\vClusterMove
shard (\rH\0
	from_host (\rH
\x07to_host (\rH\f
step (	\x1B
entries_behind (H
group (\rHB\b
_shardB\f

_from_hostB

\b_to_hostB
_entries_behindB\b
_group"ó
ClusterGateway\f
name (	
\x07version (	.

start_time (\v2.google.protobuf.Timestamp/
\vreport_time (\v2.google.protobuf.Timestamp
silent (\b
	answering (\b
\bsessions\x07 (
\x07streams\b (\x1B
requests_per_second	 ("

LoadSample(
time (\v2.google.protobuf.Timestamp
writes_per_second (
\fwrite_p99_ms (
healthy_shards (\r
\vconnections ("v
\fClusterEvent(
time (\v2.google.protobuf.Timestamp.
\bseverity (2.conclave.v1.ClusterSeverity\f
text (	"¹
Backup\f
name (	(
time (\v2.google.protobuf.Timestamp\r
rooms (

size_bytes (
\rwritten_bytes (
missing_objects (
\x07problem\x07 (	
\vunreachable\b (	"=

BackupRoom
\x07project (	\f
room (	
\brevision ("ï

BackupTask\f
name (	
\vdescription (	
\vparticipant (	.

start_time (\v2.google.protobuf.Timestamp,
\bend_time (\v2.google.protobuf.Timestamp\r
error (	
\bwarnings\x07 (	

done_bytes\b (
expected_bytes	 (*¦
ClusterSeverity 
CLUSTER_SEVERITY_UNSPECIFIED\0
CLUSTER_SEVERITY_OK\x1B
CLUSTER_SEVERITY_NOTICE
CLUSTER_SEVERITY_WARNING
CLUSTER_SEVERITY_CRITICALB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[R]),ig=v(ro,0);var np=(s=>(s[s.UNSPECIFIED=0]="UNSPECIFIED",s[s.HEALTHY=1]="HEALTHY",s[s.DEGRADED=2]="DEGRADED",s[s.ELECTING=3]="ELECTING",s[s.DOWN=4]="DOWN",s))(np||{});var op=(s=>(s[s.UNSPECIFIED=0]="UNSPECIFIED",s[s.LEADER=1]="LEADER",s[s.FOLLOWER=2]="FOLLOWER",s[s.REBUILDING=3]="REBUILDING",s[s.MISSING=4]="MISSING",s))(op||{});var w0=m(btoa(`
"conclave/v1/document_version.proto\vconclave.v1"Ê
DocumentVersion
\x07version (/
\vcreate_time (\v2.google.protobuf.Timestamp/
\vchange_time (\v2.google.protobuf.Timestamp
author (	\r
label (	
	automatic (\b

size_bytes\x07 (B%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[R]);var p0=m(btoa(`
conclave/v1/file.proto\vconclave.v1"
File\f
path (	

size_bytes (
\fcontent_type (	\f
etag (	
crc32c (\x07
sha256 (	1
\bmetadata\x07 (\v2.conclave.v1.File.MetadataEntry
\brevision\b (
writer	 (	/
\vcreate_time
 (\v2.google.protobuf.Timestamp/
\vupdate_time\v (\v2.google.protobuf.Timestamp+
object\f (\v2\x1B.conclave.v1.ObjectLocation/
\rMetadataEntry\v
key (	\r
value (	:8"/
ObjectLocation\r
store (	
prefix (	"P

StoredPart
object (	

size_bytes (\r
crc32c (\x07
offset ("»
Upload\f
path (	

id (	

part_bytes (\r
received_bytes (
crc32c (\x07

size_bytes (H\0
\fcontent_type\x07 (	
writer\b (	/
\vcreate_time	 (\v2.google.protobuf.Timestamp/
\vexpire_time
 (\v2.google.protobuf.Timestamp+
object\v (\v2\x1B.conclave.v1.ObjectLocationB\r
\v_size_bytes"M
\rFileCondition
\brevision (H\0
absent (\bH\0
etag (	H\0B
kind"Ì

FileChange*
kind (2.conclave.v1.FileChange.Kind\f
path (	
\bnew_path (	\f
etag (	

size_bytes ("P
Kind
KIND_UNSPECIFIED\0
\fKIND_WRITTEN

KIND_MOVED
\fKIND_DELETED"

FileLimits
	max_files (
max_embedded_bytes (
max_object_bytes (1
download_grace (\v2.google.protobuf.DurationB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[S,R]);var z=m(btoa(`
\x1Bconclave/v1/messaging.proto\vconclave.v1"¥

NewMessage\f
type (	\f
body (\f
\fcontent_type (	5
\x07headers (\v2$.conclave.v1.NewMessage.HeadersEntry.
\fHeadersEntry\v
key (	\r
value (	:8"Ì
\x07Message\f
type (	\f
body (\f
\fcontent_type (	2
\x07headers (\v2!.conclave.v1.Message.HeadersEntry
lane
 (2.conclave.v1.Lane

to\v (	.
\fHeadersEntry\v
key (	\r
value (	:8"g
MessageRetention
\fmax_messages (
	max_bytes (*
\x07max_age (\v2.google.protobuf.Duration*B
Lane
LANE_UNSPECIFIED\0
\fLANE_DURABLE
LANE_EPHEMERALB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[S]);var O=m(btoa(`
conclave/v1/queue.proto\vconclave.v1"§
Queue\f
name (	/
\vcreate_time (\v2.google.protobuf.Timestamp
\vready_count
 (
\fleased_count\v (\f
size\f (
\rdelayed_count\r (
\rgrouped_count (

size_bytes (,
\bsettings (\v2.conclave.v1.QueueSettings(
totals (\v2.conclave.v1.QueueTotals\f
etag (	"Ô
\rQueueSettings4
state (2 .conclave.v1.QueueSettings.StateH\0(
lease (\v2.google.protobuf.Duration
\fmax_attempts (\rH*
\x07backoff (\v2.google.protobuf.Duration.
\vmax_backoff (\v2.google.protobuf.Duration7
deduplication_window (\v2.google.protobuf.Duration
	max_items\x07 (H
	max_bytes\b (H:
\boverflow	 (2#.conclave.v1.QueueSettings.OverflowH,
	retention
 (\v2.google.protobuf.Duration
\rmax_in_flight\v (\rH'
max_in_flight_per_consumer\f (\rH
dead_letter_queue\r (	H\x07"T
State
STATE_UNSPECIFIED\0
\fSTATE_ACTIVE
\fSTATE_PAUSED
\fSTATE_CLOSED"S
\bOverflow
OVERFLOW_UNSPECIFIED\0
OVERFLOW_REJECT
OVERFLOW_DROP_OLDESTB\b
_stateB
\r_max_attemptsB\f

_max_itemsB\f

_max_bytesB\v
	_overflowB
_max_in_flightB
\x1B_max_in_flight_per_consumerB
_dead_letter_queue"¢
\vQueueTotals\f
sent (

duplicates (
	delivered (\r
acked (
failed (\f
dead (
\x07expired\x07 (
\x07dropped\b (
\x07removed	 ("
\x07NewItem\f
body (\f
\fcontent_type (	2
\x07headers (\v2!.conclave.v1.NewItem.HeadersEntry
\bpriority (\r(
delay (\v2.google.protobuf.Duration0
\fdeliver_time (\v2.google.protobuf.Timestamp/
\ftime_to_live\x07 (\v2.google.protobuf.Duration\r
group\b (	

message_id	 (	.
\vkeep_result
 (\v2.google.protobuf.Duration\r
files\v (	.
\fHeadersEntry\v
key (	\r
value (	:8"+

DeliveryId\f
item (
\x07attempt (\r"ë
\bDelivery#
id (\v2.conclave.v1.DeliveryId\f
body (\f
\fcontent_type (	3
\x07headers (\v2".conclave.v1.Delivery.HeadersEntry-
	send_time (\v2.google.protobuf.Timestamp
sender (	
\brevision\x07 (2
lease_remaining\b (\v2.google.protobuf.Duration
\bpriority	 (\r\r
group
 (	

message_id\v (	,
\vdead_letter\f (\v2.conclave.v1.DeadLetter
\fkeeps_result\r (\b
uncounted_attempts (\r
origin_room_uid (	.
\fHeadersEntry\v
key (	\r
value (	:8"¨

DeadLetter\r
queue (	\f
item ((
time (\v2.google.protobuf.Timestamp.
reason (2.conclave.v1.DeadLetter.Reason
\battempts (\r\r
group (	-
\bfailures\x07 (\v2\x1B.conclave.v1.FailedDelivery"S
Reason
REASON_UNSPECIFIED\0
REASON_TOO_MANY_ATTEMPTS
REASON_REJECTED"õ
FailedDelivery
\x07attempt (\r
\bconsumer (	(
time (\v2.google.protobuf.Timestamp.
kind (2 .conclave.v1.FailedDelivery.Kind
reason (	"V
Kind
KIND_UNSPECIFIED\0
KIND_LEASE_ENDED
\vKIND_NACKED
\rKIND_REJECTED"Ô
	QueueItem\f
item (%
state (2.conclave.v1.ItemState%
\x07content (\v2.conclave.v1.NewItem-
	send_time (\v2.google.protobuf.Timestamp
sender (	
\brevision (
\battempts\x07 (\r.

ready_time\b (\v2.google.protobuf.Timestamp/
\vexpire_time	 (\v2.google.protobuf.Timestamp
\bconsumer
 (	2
lease_end_time\v (\v2.google.protobuf.Timestamp,
\vdead_letter\f (\v2.conclave.v1.DeadLetter
uncounted_attempts\r (\r
origin_room_uid (	"

QueueStats-

oldest_age (\v2.google.protobuf.Duration
	sent_rate (
delivered_rate (

acked_rate (
dead_letter_queue (	

dead_count (
waiting_receivers\x07 (\r-
	consumers\b (\v2.conclave.v1.QueueConsumer
idle_consumers	 (	"l
\rQueueConsumer
\bconsumer (	
\fleased_count (3
last_lease_time (\v2.google.protobuf.Timestamp*
	ItemState
ITEM_STATE_UNSPECIFIED\0
ITEM_STATE_READY
ITEM_STATE_LEASED
ITEM_STATE_DELAYED
ITEM_STATE_GROUPEDB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[S,R]);var Sg=v(O,8);var l0=m(btoa(`
conclave/v1/room.proto\vconclave.v1"
Room\f
name (	\v
uid (	&
state (2.conclave.v1.Room.State/
\vcreate_time (\v2.google.protobuf.Timestamp/
\vupdate_time (\v2.google.protobuf.Timestamp\f
etag (	1
\bmetadata\x07 (\v2.conclave.v1.Room.MetadataEntry7
\vannotations\b (\v2".conclave.v1.Room.AnnotationsEntry
\brevision	 (8
message_retention
 (\v2.conclave.v1.MessageRetention)
\x07summary\v (\v2.conclave.v1.RoomSummary1
\ractivity_time (\v2.google.protobuf.Timestamp
locked\f (\b/
\rMetadataEntry\v
key (	\r
value (	:82
AnnotationsEntry\v
key (	\r
value (	:8"D
State
STATE_UNSPECIFIED\0
\fSTATE_ACTIVE
STATE_DELETING"
\vRoomSummary
\fstored_bytes (
\vqueue_count (
document_count (
\ventry_count (
\rmessage_count (

file_count (
participant_count\x07 (6
last_activity_time\b (\v2.google.protobuf.Timestamp+
\bproblems	 (\v2.conclave.v1.QueueProblem"Ë
\fQueueProblem,
kind (2.conclave.v1.QueueProblem.Kind\r
queue (	

item_count ("j
Kind
KIND_UNSPECIFIED\0\r
	KIND_FULL
KIND_DEAD_LETTERS
KIND_NO_CONSUMER
\fKIND_STOPPED*h
	RoomOrder
ROOM_ORDER_UNSPECIFIED\0
ROOM_ORDER_NAME
ROOM_ORDER_ACTIVITY
\rROOM_ORDER_IDB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[z,R]);var X=m(btoa(`
conclave/v1/state.proto\vconclave.v1"³
Entry\v
key (	\r
value (\f0
\x07headers (\v2.conclave.v1.Entry.HeadersEntry
\brevision (
create_revision (
\x07version (
writer\x07 (	/
\vupdate_time\b (\v2.google.protobuf.Timestamp/
\vexpire_time	 (\v2.google.protobuf.Timestamp.
\fHeadersEntry\v
key (	\r
value (	:8"q
EntryCondition
\brevision (H\0
absent (\bH\01
	unchanged (\v2.conclave.v1.UnchangedPrefixH\0B
kind"9
UnchangedPrefix
prefix (	
since_revision ("¾
\vEntryChange+
kind (2.conclave.v1.EntryChange.Kind\v
key (	!
entry (\v2.conclave.v1.Entry"R
Kind
KIND_UNSPECIFIED\0
\fKIND_WRITTEN
\fKIND_DELETED
\fKIND_EXPIRED"P
\rEntrySnapshot#
\x07entries (\v2.conclave.v1.Entry\f
part (\r\f
more (\b"

\bProgress"d
\vStateLimits
\vmax_entries (
	max_bytes (
\vmax_changes (
max_change_bytes (B%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[R]);var va=m(btoa(`
conclave/v1/archive.proto\vconclave.v1"
\fArchiveChunk+
\x07records (\v2.conclave.v1.ArchiveRecord1
\rtable_records (\v2.conclave.v1.ArchiveRecord
	schedules (\f
\bservices (	"Ö
\rArchiveRecord\f
name (	)
room (\v2.conclave.v1.ArchivedRoomH\0#
entry (\v2.conclave.v1.EntryH\0/
\x07message (\v2.conclave.v1.ArchivedMessageH\0+
queue (\v2.conclave.v1.ArchivedQueueH\0&
item (\v2.conclave.v1.QueueItemH\04

message_id\x07 (\v2.conclave.v1.ArchivedMessageIdH\0
update\b (\fH\0/
\x07version	 (\v2.conclave.v1.DocumentVersionH\01
\bdocument
 (\v2.conclave.v1.ArchivedDocumentH\0/
\x07content\v (\v2.conclave.v1.ArchivedContentH\0)
file\f (\v2.conclave.v1.ArchivedFileH\0-
secret\r (\v2\x1B.conclave.v1.ArchivedSecretH\0
job (\v2.conclave.v1.JobH\04

job_result (\v2.conclave.v1.ArchivedJobResultH\0%
stream (\v2.conclave.v1.StreamH\0
\vstream_data (\fH\0(
\bjob_step (\v2.conclave.v1.JobStepH\03
\vjob_signals (\v2.conclave.v1.ArchivedSignalsH\0.
\bjob_flow (\v2.conclave.v1.ArchivedJobFlowB
kind"î
\fArchivedRoom
room (\v2.conclave.v1.Room.
\fstate_limits (\v2.conclave.v1.StateLimits,
\vfile_limits (\v2.conclave.v1.FileLimits
trimmed_messages (
trimmed_revision (
skipped_revisions (
\blast_key\x07 (\r"
ArchivedMessage(
\x07content (\v2.conclave.v1.NewMessage
\brevision ((
time (\v2.google.protobuf.Timestamp
sender (	"
\rArchivedQueue,
\bsettings (\v2.conclave.v1.QueueSettings/
\vcreate_time (\v2.google.protobuf.Timestamp
	automatic (\b
pinned_settings (	"^
ArchivedMessageId

id (	\f
item (/
\vexpire_time (\v2.google.protobuf.Timestamp"t
ArchivedDocument/
\vcreate_time (\v2.google.protobuf.Timestamp/
\vupdate_time (\v2.google.protobuf.Timestamp"d
ArchivedContent
offset (
file_size_bytes (\f
data (\f\f
etag (	\f
lost (\b"M
\fArchivedFile
file (\v2.conclave.v1.File\f
data (\f
upload (	"u
ArchivedSecret\r
value (\f
\x07version (/
\vupdate_time (\v2.google.protobuf.Timestamp

updated_by (	"Â
ArchivedJobFlow
parked_attempt (\r
parked_after_step (\r
\x07awaited (	
\vparent_step (	\r
depth (\r
parent_sees_error (\b
\vdead_letter\x07 (	
error_is_public\b (\b"
ArchivedSignals
signal (	/
kept (\v2!.conclave.v1.ArchivedSignals.Kept?
Kept
	signaller (	$
value (\v2.conclave.v1.JobValue"H
ArchivedJobResult\f
step (	%
result (\v2.conclave.v1.JobValueB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[w0,p0,j,z,O,l0,X,O0,R]);var b=m(btoa(`
conclave/v1/options.proto\vconclave.v1"
\vMethodRules+
kind (2.conclave.v1.MethodRules.Kind-
scope (2.conclave.v1.MethodRules.Scope/
resume (2.conclave.v1.MethodRules.Resume
\rfeature_level (\r/
effect (2.conclave.v1.MethodRules.Effect/
repeat (2.conclave.v1.MethodRules.Repeat
\x07audited\x07 (\bH\0\f
slow\b (\b"×
Kind
KIND_UNSPECIFIED\0\r
	KIND_READ

KIND_WRITE
\fKIND_RECEIVE
KIND_EPHEMERAL
\vKIND_STREAM
KIND_READ_ALL_SHARDS
\vKIND_LIMITS\x07
\fKIND_SESSION\b
\fKIND_PROJECT	\r
	KIND_CALL

KIND_CALL_STREAM\v
\fKIND_SERVICE

KIND_SHARD
KIND_SERVICE_WATCHª\r
	KIND_POOL\f
KIND_POOL_STREAM\r
\vKIND_BUNDLE"ð
Scope
SCOPE_UNSPECIFIED\0

SCOPE_NONE
SCOPE_BY_REQUEST
SCOPE_ROOMS_READ
SCOPE_ROOMS_WRITE
SCOPE_ROOMS_LIST
SCOPE_QUEUES_SEND
SCOPE_QUEUES_RECEIVE\x07
SCOPE_QUEUES_LIST\b
SCOPE_MESSAGING_BROADCAST	
SCOPE_MESSAGING_READ

SCOPE_MESSAGING_LIST\v
SCOPE_SYNC_READ\f
SCOPE_SYNC_WRITE\r
SCOPE_STATE_READ
SCOPE_STATE_WRITE
SCOPE_SECRETS_READ
SCOPE_SECRETS_WRITE

SCOPE_KEYS
\rSCOPE_PROJECT
SCOPE_OPERATOR
SCOPE_CALLS_CALL
SCOPE_CALLS_SERVE
SCOPE_FILES_READ
SCOPE_FILES_WRITE
SCOPE_MANAGE_READ
SCOPE_MANAGE_WRITE
\fSCOPE_SYSTEM 
SCOPE_QUEUES_READ¥
SCOPE_QUEUES_SUBMIT!
\vSCOPE_USAGE"
SCOPE_STREAMS_READ#
SCOPE_STREAMS_WRITE$"h
Effect
EFFECT_UNSPECIFIED\0
\vEFFECT_READ
\rEFFECT_CHANGE

EFFECT_ADD
EFFECT_RELEASE"o
Repeat
REPEAT_UNSPECIFIED\0
\vREPEAT_SAFE
REPEAT_REQUEST_ID
REPEAT_RECEIPT
\rREPEAT_UNSAFE"
Resume
RESUME_UNSPECIFIED\0
RESUME_AFTER_REVISION(
$RESUME_AFTER_REVISION_WITHOUT_CREATE
RESUME_FROM_START
RESUME_AS_CONSUMERB

\b_audited*y
	FieldRole
FIELD_ROLE_UNSPECIFIED\0
FIELD_ROLE_REQUEST_ID\x1B
FIELD_ROLE_AT_MOST_ONCE
FIELD_ROLE_CONDITION:P
rules.google.protobuf.MethodOptions©½ (\v2.conclave.v1.MethodRulesRrules:4
http.google.protobuf.MethodOptions¬½ (	Rhttp:V

field_role.google.protobuf.FieldOptionsª½ (2.conclave.v1.FieldRoleR	fieldRole:7
code!.google.protobuf.EnumValueOptions«½ (	RcodeB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[xn]);var ba=gr(b,0);var sp=m(btoa(`
!conclave/v1/archive_service.proto\vconclave.v1"

RoomImport\f
name (	,
state (2.conclave.v1.RoomImport.State
source (	
source_revision (
frames (\r

size_bytes (\r
error\x07 (	
\bwarnings\b (	/
\vcreate_time	 (\v2.google.protobuf.Timestamp/
\vupdate_time
 (\v2.google.protobuf.Timestamp"h
State
STATE_UNSPECIFIED\0
STATE_RECEIVING
\rSTATE_RUNNING

STATE_DONE
\fSTATE_FAILED"v
ExportRoomRequest\f
name (	

page_token (	
\x07secrets (\b
\raccept_losses (\b
without_secrets (\b"M
ExportRoomResponse\f
data (\f
next_page_token (	
\bwarnings (	"
CreateRoomImportRequest
parent (	
source (	

request_id (	BÐê\x1B
source_trash_id
 (	
without_secrets\v (\b"H
CreateRoomImportResponse,
\vroom_import (\v2.conclave.v1.RoomImport"4
WriteRoomImportRequest\f
name (	\f
data (\f"G
WriteRoomImportResponse,
\vroom_import (\v2.conclave.v1.RoomImport"$
GetRoomImportRequest\f
name (	"E
GetRoomImportResponse,
\vroom_import (\v2.conclave.v1.RoomImport"O
ListRoomImportsRequest
parent (	
	page_size (\r

page_token (	"a
ListRoomImportsResponse-
\froom_imports (\v2.conclave.v1.RoomImport
next_page_token (	"A
DeleteRoomImportRequest\f
name (	

request_id (	BÐê\x1B"
DeleteRoomImportResponse2\x07
ArchiveService

ExportRoom.conclave.v1.ExportRoomRequest.conclave.v1.ExportRoomResponse"2Êê\x1B\f\b (8@âê\x1BPOST /v1/[rooms/{room}]:export
CreateRoomImport$.conclave.v1.CreateRoomImportRequest%.conclave.v1.CreateRoomImportResponse"5Êê\x1B\b (08@âê\x1BPOST /v1/[rooms/{room}]/imports¢
WriteRoomImport#.conclave.v1.WriteRoomImportRequest$.conclave.v1.WriteRoomImportResponse"DÊê\x1B\b (08\0@âê\x1B.POST /v1/[rooms/{room}/imports/{import}]:write
\rGetRoomImport!.conclave.v1.GetRoomImportRequest".conclave.v1.GetRoomImportResponse"9Êê\x1B
\b (@âê\x1B'GET /v1/[rooms/{room}/imports/{import}]
ListRoomImports#.conclave.v1.ListRoomImportsRequest$.conclave.v1.ListRoomImportsResponse"0Êê\x1B
\b (@âê\x1BGET /v1/[rooms/{room}]/imports¡
DeleteRoomImport$.conclave.v1.DeleteRoomImportRequest%.conclave.v1.DeleteRoomImportResponse"@Êê\x1B\b (08@âê\x1B*DELETE /v1/[rooms/{room}/imports/{import}]B%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[b,R]);var ga=g(sp,0);var rp=m(btoa(`
 conclave/v1/bundle_service.proto\vconclave.v1"<
CallBundleRequest'
calls (\v2.conclave.v1.BundledCall"Z
\vBundledCall
method (	
\x07request (\f*
\x07timeout (\v2.google.protobuf.Duration"A
CallBundleResponse+
\x07answers (\v2.conclave.v1.BundledAnswer"Y
\rBundledAnswer

call_index (\r
\bresponse (\f"
status (\v2.google.rpc.Status2r
\rBundleServicea

CallBundle.conclave.v1.CallBundleRequest.conclave.v1.CallBundleResponse"Êê\x1B\f\b (08\x000B%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[b,S,E0]);var eu=g(rp,0);var m0=m(btoa(`
conclave/v1/call.proto\vconclave.v1"
\x07Toolkit\f
name (	\r
title (	
\vdescription (	 
tools (\v2.conclave.v1.Tool:
\vannotations (\v2%.conclave.v1.Toolkit.AnnotationsEntry
\x07private (\b
\bprovider\x07 (	
\bidentity\b (	
\x07address	 (2
AnnotationsEntry\v
key (	\r
value (	:8"ÿ
Tool\f
name (	\r
title (	
\vdescription (	
\finput_schema (	
\routput_schema (	
\finput_stream (\b
\routput_stream\x07 (\b7
\vannotations\b (\v2".conclave.v1.Tool.AnnotationsEntry2
AnnotationsEntry\v
key (	\r
value (	:8"@
\bCallItem
\fcontent_type (	
\bmetadata (\f\f
data (\f"3
	CallBatch&
frames (\v2.conclave.v1.CallFrame"½
	CallFrame\f
peer (\f
call (
	to_caller (\b
\bsequence (
\breceived (
\bconsumed (#
open\x07 (\v2.conclave.v1.CallOpen#
item\b (\v2.conclave.v1.CallItem
	continued	 (\b!
end
 (\v2.conclave.v1.CallEnd'
signal\v (2.conclave.v1.CallSignal"
status\f (\v2.google.rpc.Status"
\bCallOpen
\x07toolkit (	\f
tool (	
\bmetadata (\f
\finput_stream (\b
caller (	
\bidentity (	
may_act_for_others\x07 (\b"ê
\x07CallEnd-
\x07failure (2.conclave.v1.CallEnd.Failure
\x07message (	\f
code ("
\x07Failure
FAILURE_UNSPECIFIED\0
\fFAILURE_TOOL
FAILURE_ABANDONED
FAILURE_NOT_OFFERED
FAILURE_NO_SUCH_TOOL
\fFAILURE_BUSY*ì

CallSignal\x1B
CALL_SIGNAL_UNSPECIFIED\0
CALL_SIGNAL_CLOSE
CALL_SIGNAL_RESEND
CALL_SIGNAL_LEFT
CALL_SIGNAL_LOST\x1B
CALL_SIGNAL_UNDELIVERED
CALL_SIGNAL_REFUSED
CALL_SIGNAL_WITHDRAWN\x07
CALL_SIGNAL_PROBE\bB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[E0]),uf=v(m0,0);var tf=v(m0,2);var nf=v(m0,4),of=v(m0,5);var ao=m(btoa(`
conclave/v1/call_service.proto\vconclave.v1"O
RegisterToolkitRequest
parent (	%
\x07toolkit (\v2.conclave.v1.Toolkit"
RegisterToolkitResponse";
UnregisterToolkitRequest
parent (	
\x07toolkit (	"\x1B
UnregisterToolkitResponse"
GetToolkitRequest
parent (	
\x07toolkit (	
\bprovider (	'
wait (\v2.google.protobuf.Duration
\faddress_only (\b";
GetToolkitResponse%
\x07toolkit (\v2.conclave.v1.Toolkit"^
ListToolkitsRequest
parent (	
	page_size (\r

page_token (	
\bprovider (	"W
ListToolkitsResponse&
\btoolkits (\v2.conclave.v1.Toolkit
next_page_token (	"ß
CallToolRequest
parent (	
\x07toolkit (	\f
tool (	
\bprovider (	$
input (\v2.conclave.v1.CallItem
\bmetadata (\f*
\x07timeout\x07 (\v2.google.protobuf.Duration'
wait\b (\v2.google.protobuf.Duration"9
CallToolResponse%
output (\v2.conclave.v1.CallItem"á
StreamToolRequest
parent (	
\x07toolkit (	\f
tool (	
\bprovider (	$
input (\v2.conclave.v1.CallItem
\bmetadata (\f*
\x07timeout\x07 (\v2.google.protobuf.Duration'
wait\b (\v2.google.protobuf.Duration";
StreamToolResponse%
output (\v2.conclave.v1.CallItem2Ç
\vCallServicen
RegisterToolkit#.conclave.v1.RegisterToolkitRequest$.conclave.v1.RegisterToolkitResponse"Êê\x1B\f\b (08\0t
UnregisterToolkit%.conclave.v1.UnregisterToolkitRequest&.conclave.v1.UnregisterToolkitResponse"Êê\x1B\f\b (08\0

GetToolkit.conclave.v1.GetToolkitRequest.conclave.v1.GetToolkitResponse"9Êê\x1B\b\b (âê\x1B)GET /v1/[rooms/{room}]/toolkits/{toolkit}
\fListToolkits .conclave.v1.ListToolkitsRequest!.conclave.v1.ListToolkitsResponse"/Êê\x1B\b\b (âê\x1BGET /v1/[rooms/{room}]/toolkits
\bCallTool.conclave.v1.CallToolRequest.conclave.v1.CallToolResponse"PÊê\x1B\f\b
 (08\0âê\x1B<POST /v1/[rooms/{room}]/toolkits/{toolkit}/tools/{tool}:call£

StreamTool.conclave.v1.StreamToolRequest.conclave.v1.StreamToolResponse"RÊê\x1B\f\b\v (08\0âê\x1B>POST /v1/[rooms/{room}]/toolkits/{toolkit}/tools/{tool}:stream0B%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[m0,b,S]);var fa=g(ao,0);var ap=m(btoa(`
!conclave/v1/cluster_service.proto\vconclave.v1"!
GetClusterRequest\f
name (	"A
GetClusterResponse+
\x07cluster (\v2.conclave.v1.ClusterStatus"#
WatchClusterRequest\f
name (	"C
WatchClusterResponse+
\x07cluster (\v2.conclave.v1.ClusterStatus"
GetHostRequest\f
name (	"c
GetHostResponse&
host (\v2.conclave.v1.ClusterHost(
\x07samples (\v2.conclave.v1.LoadSample" 
DrainHostRequest\f
name (	"
DrainHostResponse"!
ResumeHostRequest\f
name (	"
ResumeHostResponse"!
RemoveHostRequest\f
name (	"
RemoveHostResponse"K
ListBackupsRequest
parent (	
	page_size (\r

page_token (	"¢
ListBackupsResponse$
\x07backups (\v2.conclave.v1.Backup
next_page_token (	

repository (	
	encrypted (\b%
task (\v2.conclave.v1.BackupTask"f
ListBackupRoomsRequest
parent (	
	page_size (\r

page_token (	
\rname_contains (	"o
ListBackupRoomsResponse&
rooms (\v2.conclave.v1.BackupRoom
next_page_token (	
\vunreachable (	"$
StartBackupRequest
parent (	"<
StartBackupResponse%
task (\v2.conclave.v1.BackupTask"#
VerifyBackupRequest\f
name (	"=
VerifyBackupResponse%
task (\v2.conclave.v1.BackupTask"U
RestoreRoomRequest
parent (	
\x07project (	\f
room (	
\bnew_room (	"<
RestoreRoomResponse%
task (\v2.conclave.v1.BackupTask"'
CancelBackupTaskRequest\f
name (	"
CancelBackupTaskResponse2¬\f
ClusterServicen

GetCluster.conclave.v1.GetClusterRequest.conclave.v1.GetClusterResponse"Êê\x1B\b\b (âê\x1BGET /v1/cluster
\fWatchCluster .conclave.v1.WatchClusterRequest!.conclave.v1.WatchClusterResponse"(Êê\x1B\v\bª (âê\x1BGET /v1/cluster:watch0l
\x07GetHost\x1B.conclave.v1.GetHostRequest.conclave.v1.GetHostResponse"&Êê\x1B\b\b (âê\x1BGET /v1/[hosts/{host}]}
	DrainHost.conclave.v1.DrainHostRequest.conclave.v1.DrainHostResponse"1Êê\x1B\f\b (08âê\x1BPOST /v1/[hosts/{host}]:drain

ResumeHost.conclave.v1.ResumeHostRequest.conclave.v1.ResumeHostResponse"2Êê\x1B\f\b (08âê\x1BPOST /v1/[hosts/{host}]:resume

RemoveHost.conclave.v1.RemoveHostRequest.conclave.v1.RemoveHostResponse"2Êê\x1B\f\b (08âê\x1BPOST /v1/[hosts/{host}]:removeq
\vListBackups.conclave.v1.ListBackupsRequest .conclave.v1.ListBackupsResponse"Êê\x1B\b\b (âê\x1BGET /v1/backups
ListBackupRooms#.conclave.v1.ListBackupRoomsRequest$.conclave.v1.ListBackupRoomsResponse"0Êê\x1B\b\b (âê\x1B GET /v1/[backups/{backup}]/roomsv
\vStartBackup.conclave.v1.StartBackupRequest .conclave.v1.StartBackupResponse"$Êê\x1B\f\b (08âê\x1BPOST /v1/backups
\fVerifyBackup .conclave.v1.VerifyBackupRequest!.conclave.v1.VerifyBackupResponse"6Êê\x1B\f\b (08âê\x1B"POST /v1/[backups/{backup}]:verify
\vRestoreRoom.conclave.v1.RestoreRoomRequest .conclave.v1.RestoreRoomResponse";Êê\x1B\f\b (08âê\x1B'POST /v1/[backups/{backup}]:restoreRoom
CancelBackupTask$.conclave.v1.CancelBackupTaskRequest%.conclave.v1.CancelBackupTaskResponse"8Êê\x1B\f\b (08âê\x1B$POST /v1/[backupTasks/{task}]:cancelB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[ro,b]);var Ra=g(ap,0);var U=m(btoa(`
conclave/v1/consistency.proto\vconclave.v1*_
\vConsistency\x1B
CONSISTENCY_UNSPECIFIED\0
CONSISTENCY_LINEARIZABLE
CONSISTENCY_STALEB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`));var ya=m(btoa(`
conclave/v1/document.proto\vconclave.v1"Æ
\bDocument\f
name (	/
\vcreate_time (\v2.google.protobuf.Timestamp/
\vupdate_time (\v2.google.protobuf.Timestamp
\brevision
 (
\fupdate_count\v (
\fupdate_bytes\f (\f
etag (	B%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[R]);var uu=m(btoa(`
conclave/v1/participant.proto\vconclave.v1"
\vParticipant\f
name (	\v
uid (	/
\vcreate_time (\v2.google.protobuf.Timestamp/
\vupdate_time (\v2.google.protobuf.Timestamp
\bidentity
 (	\f
role\v (	<

attributes\f (\v2(.conclave.v1.Participant.AttributesEntry1
AttributesEntry\v
key (	\r
value (	:8B%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[R]);var k=m(btoa(`
conclave/v1/event.proto\vconclave.v1"Ã
Event
\brevision ((
time (\v2.google.protobuf.Timestamp
\vparticipant (	
commit_revision ('
\x07message
 (\v2.conclave.v1.MessageH\06
document_update\v (\v2\x1B.conclave.v1.DocumentUpdateH\06
document_change\f (\v2\x1B.conclave.v1.DocumentChangeH\0<
document_awareness\r (\v2.conclave.v1.DocumentAwarenessH\00
\fqueue_change (\v2.conclave.v1.QueueChangeH\0@
participant_snapshot (\v2 .conclave.v1.ParticipantSnapshotH\0<
participant_change (\v2.conclave.v1.ParticipantChangeH\0)
\bdelivery (\v2.conclave.v1.DeliveryH\00
\fentry_change (\v2.conclave.v1.EntryChangeH\04
entry_snapshot (\v2.conclave.v1.EntrySnapshotH\0)
\bprogress (\v2.conclave.v1.ProgressH\0.
\vfile_change (\v2.conclave.v1.FileChangeH\00
\fstream_piece (\v2.conclave.v1.StreamPieceH\0
job (\v2.conclave.v1.JobH\0B
kind"0

EventBatch"
events (\v2.conclave.v1.Event"]
DocumentUpdate
\bdocument (	
update (\f\r
state (\b\f
part (\r\f
more (\b"¼
DocumentChange.
kind (2 .conclave.v1.DocumentChange.Kind
\bdocument (	
\fnew_document (	"R
Kind
KIND_UNSPECIFIED\0
\fKIND_CREATED
\fKIND_RENAMED
\fKIND_DELETED"F
DocumentAwareness
\bdocument (	
source (
\x07payload (\f"X
\vQueueChange\r
queue (	
\vready_count (
\fleased_count (
\x07deleted (\b"E
ParticipantSnapshot.
\fparticipants (\v2.conclave.v1.Participant"á
ParticipantChange1
kind (2#.conclave.v1.ParticipantChange.Kind-
\vparticipant (\v2.conclave.v1.Participant"j
Kind
KIND_UNSPECIFIED\0
\rKIND_ATTACHED
\fKIND_UPDATED
\rKIND_DETACHED
KIND_LEASE_ENDEDB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[p0,j,z,uu,O,X,O0,R]);var I=m(btoa(`
conclave/v1/session.proto\vconclave.v1"V
Hello\f
room (	
\fresume_token (\f
\rsent_sequence (

unanswered (\b"y
\x07Welcome
\fresume_token (\f
\broom_uid (	
\brevision (#
limits (\v2.conclave.v1.Limits
\x07resumed (\b"ê
Limits
max_frame_bytes (\r!
max_unacknowledged_frames (\r 
max_unacknowledged_bytes (\r
max_item_bytes (\r
max_batch_items (\r1
session_expiry (\v2.google.protobuf.Duration
max_update_bytes\x07 (\r
max_message_bytes\b (\r
max_subscriptions	 (\r
max_request_bytes
 (\r
max_document_bytes\v (
max_entry_bytes\f (\r"
GetLimitsRequest"8
GetLimitsResponse#
limits (\v2.conclave.v1.Limits"
Ping\r
token (	"
Pong"Å
	Subscribe
\bresource (	
after_revision (
\fstate_vector (\f
create (\bH\0"
topics (2.conclave.v1.Topic
window (\r(
lease\x07 (\v2.google.protobuf.Duration
\bconsumer\b (	
credit	 (\r
prefix
 (	\v
key\v (	
\bprogress\f (\b
offset\r (\v
job (	\f
wait (\bB	
\x07_create"\f

Subscribed"\r
\vUnsubscribe"
Credit
events (\r"H
Gap
\rfrom_revision (
\vto_revision (
\rdropped_count (".
Live
\brevision (
\fstate_vector (\f"L
GoAway2
reconnect_after (\v2.google.protobuf.Duration
reason (	*
Topic
TOPIC_UNSPECIFIED\0
TOPIC_DOCUMENTS
TOPIC_MESSAGES
\fTOPIC_QUEUES
TOPIC_PARTICIPANTS
\vTOPIC_STATE
\vTOPIC_FILESB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[S]);var ha=v(I,2);var ip=(a=>(a[a.UNSPECIFIED=0]="UNSPECIFIED",a[a.DOCUMENTS=1]="DOCUMENTS",a[a.MESSAGES=2]="MESSAGES",a[a.QUEUES=3]="QUEUES",a[a.PARTICIPANTS=4]="PARTICIPANTS",a[a.STATE=5]="STATE",a[a.FILES=6]="FILES",a))(ip||{});var ve=m(btoa(`
"conclave/v1/document_service.proto\vconclave.v1"q
OpenDocumentRequest\f
name (	
after_revision (
\fstate_vector (\f
create (\bH\0B	
\x07_create"¤
OpenDocumentResponse
\brevision (.
\vevent_batch\f (\v2.conclave.v1.EventBatchH\0
gap\r (\v2.conclave.v1.GapH\0!
live (\v2.conclave.v1.LiveH\0B
body"k
PushUpdateRequest\f
name (	
update (\f
create (\bH\0

request_id (	BÐê\x1BB	
\x07_create"&
PushUpdateResponse
\brevision ("
EditTextRequest\f
name (	\f
root (	$
edits (\v2.conclave.v1.TextEdit
create (\bH\0

request_id (	BÐê\x1BB	
\x07_create"T
\bTextEdit
\bposition (\rH\0
\fdelete_units (\r
insert (	B\v
	_position"$
EditTextResponse
\brevision ("m
PatchDocumentRequest\f
name (	\r
patch (	
create (\bH\0

request_id (	BÐê\x1BB	
\x07_create")
PatchDocumentResponse
\brevision (" 
DescribeDocumentRequest\f
name (	-
\vconsistency (2.conclave.v1.Consistency
\x07version (
\x07pointer (	

page_bytes (\r

page_token (	"|
DescribeDocumentResponse'
\bdocument (\v2.conclave.v1.Document\f
json (	
\brevision (
next_page_token (	"î
ReadBlocksRequest\f
name (	\f
root (	:
schema (\v2*.conclave.v1.ReadBlocksRequest.SchemaEntry
\x07version (-
\vconsistency (2.conclave.v1.Consistency

page_token (	-
\vSchemaEntry\v
key (	\r
value (	:8"c
ReadBlocksResponse"
blocks (\v2.conclave.v1.Block
next_page_token (	
\brevision ("%
Block

id (	
\bmarkdown (	"û
EditBlocksRequest\f
name (	\f
root (	%
edits (\v2.conclave.v1.BlockEdit:
schema (\v2*.conclave.v1.EditBlocksRequest.SchemaEntry
create (\bH\0

request_id (	BÐê\x1B-
\vSchemaEntry\v
key (	\r
value (	:8B	
\x07_create"©
	BlockEdit
before (	H\0
after (	H\0
\x07replace (	H\0
delete (	H\0
\vreplace_all (\bH\0
\bmarkdown (	
\bexpected\x07 (	HB\x07
placeB\v
	_expected"&
EditBlocksResponse
\brevision ("U
CreateDocumentVersionRequest\f
name (	\r
label (	

request_id (	BÐê\x1B"0
CreateDocumentVersionResponse
\x07version ("
\x1BListDocumentVersionsRequest
parent (	
	page_size (\r

page_token (	-
\vconsistency (2.conclave.v1.Consistency"y
ListDocumentVersionsResponse.
\bversions (\v2.conclave.v1.DocumentVersion
next_page_token (	
\brevision ("W
DeleteDocumentVersionRequest\f
name (	
\x07version (

request_id (	BÐê\x1B"1
DeleteDocumentVersionResponse
\brevision ("|
DiffDocumentRequest\f
name (	
\ffrom_version (

to_version (-
\vconsistency (2.conclave.v1.Consistency"]
DiffDocumentResponse$
texts (\v2.conclave.v1.TextDiff\r
patch (	
\brevision ("B
\bTextDiff\f
root (	(
\x07changes (\v2.conclave.v1.TextChange"A

TextChange
\bposition (\r
\x07deleted (	
\binserted (	"¤
RestoreDocumentRequest\f
name (	
\x07version (H\0*
time (\v2.google.protobuf.TimestampH\0

request_id (	BÐê\x1B
\vif_revision (BÐê\x1BB\b
target"E
RestoreDocumentResponse
\brevision (
previous_version ("
ListDocumentsRequest
parent (	
	page_size (\r

page_token (	-
\vconsistency (2.conclave.v1.Consistency
prefix (	"l
ListDocumentsResponse(
	documents (\v2.conclave.v1.Document
next_page_token (	
\brevision ("e
RenameDocumentRequest\f
name (	
\bnew_name (	

request_id (	BÐê\x1B
etag (	BÐê\x1B"*
RenameDocumentResponse
\brevision ("i
DeleteDocumentRequest\f
name (	

request_id (	BÐê\x1B\r
purge
 (\b
\vif_revision\v (BÐê\x1B"<
DeleteDocumentResponse
\brevision (
\btrash_id
 (	"5
SendAwarenessRequest\f
name (	
\x07payload (\f"/
SendAwarenessResponse
receiver_count (\r2û
DocumentService
\fOpenDocument .conclave.v1.OpenDocumentRequest!.conclave.v1.OpenDocumentResponse"DÊê\x1B\f\b\f(08\0âê\x1B0GET /v1/[rooms/{room}/documents/{path...}]:watch0

PushUpdate.conclave.v1.PushUpdateRequest.conclave.v1.PushUpdateResponse"BÊê\x1B
\b\r(08\0âê\x1B0POST /v1/[rooms/{room}/documents/{path...}]:push
\bEditText.conclave.v1.EditTextRequest.conclave.v1.EditTextResponse"BÊê\x1B
\b\r(08\0âê\x1B0POST /v1/[rooms/{room}/documents/{path...}]:edit
\rPatchDocument!.conclave.v1.PatchDocumentRequest".conclave.v1.PatchDocumentResponse">Êê\x1B
\b\r(08\0âê\x1B,PATCH /v1/[rooms/{room}/documents/{path...}]
DescribeDocument$.conclave.v1.DescribeDocumentRequest%.conclave.v1.DescribeDocumentResponse"8Êê\x1B\b\f(âê\x1B*GET /v1/[rooms/{room}/documents/{path...}]

ReadBlocks.conclave.v1.ReadBlocksRequest.conclave.v1.ReadBlocksResponse"AÊê\x1B\b\b\f (âê\x1B1GET /v1/[rooms/{room}/documents/{path...}]:blocks

EditBlocks.conclave.v1.EditBlocksRequest.conclave.v1.EditBlocksResponse"FÊê\x1B\f\b\r (08\0âê\x1B2POST /v1/[rooms/{room}/documents/{path...}]:blocks¶
CreateDocumentVersion).conclave.v1.CreateDocumentVersionRequest*.conclave.v1.CreateDocumentVersionResponse"FÊê\x1B
\b\r(08\0âê\x1B4POST /v1/[rooms/{room}/documents/{path...}]:versions®
ListDocumentVersions(.conclave.v1.ListDocumentVersionsRequest).conclave.v1.ListDocumentVersionsResponse"AÊê\x1B\b\f(âê\x1B3GET /v1/[rooms/{room}/documents/{path...}]:versions¸
DeleteDocumentVersion).conclave.v1.DeleteDocumentVersionRequest*.conclave.v1.DeleteDocumentVersionResponse"HÊê\x1B
\b\r(08\0âê\x1B6DELETE /v1/[rooms/{room}/documents/{path...}]:versions
\fDiffDocument .conclave.v1.DiffDocumentRequest!.conclave.v1.DiffDocumentResponse"=Êê\x1B\b\f(âê\x1B/GET /v1/[rooms/{room}/documents/{path...}]:diff£
RestoreDocument#.conclave.v1.RestoreDocumentRequest$.conclave.v1.RestoreDocumentResponse"EÊê\x1B
\b\r(08\0âê\x1B3POST /v1/[rooms/{room}/documents/{path...}]:restore
\rListDocuments!.conclave.v1.ListDocumentsRequest".conclave.v1.ListDocumentsResponse".Êê\x1B\b(âê\x1B GET /v1/[rooms/{room}]/documents
RenameDocument".conclave.v1.RenameDocumentRequest#.conclave.v1.RenameDocumentResponse"DÊê\x1B
\b\r(08\0âê\x1B2POST /v1/[rooms/{room}/documents/{path...}]:rename
DeleteDocument".conclave.v1.DeleteDocumentRequest#.conclave.v1.DeleteDocumentResponse"?Êê\x1B
\b\r(08\0âê\x1B-DELETE /v1/[rooms/{room}/documents/{path...}]
\rSendAwareness!.conclave.v1.SendAwarenessRequest".conclave.v1.SendAwarenessResponse"GÊê\x1B
\b\f(08\0âê\x1B5POST /v1/[rooms/{room}/documents/{path...}]:awarenessB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[U,ya,w0,k,b,I,R]);var Sa=g(ve,0);var io=m(btoa(`
conclave/v1/file_service.proto\vconclave.v1"ù
PutFileRequest\f
name (	\f
data (\f
\fcontent_type (	;
\bmetadata (\v2).conclave.v1.PutFileRequest.MetadataEntry-
	condition (\v2.conclave.v1.FileCondition

request_id (	BÐê\x1B/
\rMetadataEntry\v
key (	\r
value (	:8"D
PutFileResponse
file (\v2.conclave.v1.File
\brevision ("è
CreateUploadRequest\f
name (	

size_bytes (H\0
\fcontent_type (	@
\bmetadata (\v2..conclave.v1.CreateUploadRequest.MetadataEntry-
	condition (\v2.conclave.v1.FileCondition&
ttl (\v2.google.protobuf.Duration\r
store\x07 (	

part_bytes\b (\r

request_id	 (	BÐê\x1B/
\rMetadataEntry\v
key (	\r
value (	:8B\r
\v_size_bytes"M
CreateUploadResponse#
upload (\v2.conclave.v1.Upload
\brevision ("
UploadPartRequest\f
name (	
upload (	
offset (\f
data (\f'
stored (\v2.conclave.v1.StoredPart

request_id (	BÐê\x1B"Q
UploadPartResponse
received_bytes (
\brevision (
	duplicate (\b"À
FinishUploadRequest\f
name (	
upload (	

size_bytes (
sha256 (	-
	condition (\v2.conclave.v1.FileCondition
crc32c (\x07H\0

request_id\x07 (	BÐê\x1BB	
\x07_crc32c"I
FinishUploadResponse
file (\v2.conclave.v1.File
\brevision ("M
DeleteUploadRequest\f
name (	
upload (	

request_id (	BÐê\x1B"9
DeleteUploadResponse
\brevision (
\x07deleted (\b"0
GetUploadRequest\f
name (	
upload (	"J
GetUploadResponse#
upload (\v2.conclave.v1.Upload
\brevision ("[
ListUploadsRequest
parent (	
prefix (	
	page_size (\r

page_token (	"f
ListUploadsResponse$
\x07uploads (\v2.conclave.v1.Upload
next_page_token (	
\brevision ("M
GetFileRequest\f
name (	-
\vconsistency (2.conclave.v1.Consistency"D
GetFileResponse
file (\v2.conclave.v1.File
\brevision ("¢
ReadFileRequest\f
name (	
offset (
length (\r\f
etag (	-
\vconsistency (2.conclave.v1.Consistency
\btrash_id
 (	

only_whole\v (\b"|
ReadFileResponse
file (\v2.conclave.v1.File
\brevision (\f
data (\f'
stored (\v2.conclave.v1.StoredPart"
ListFilesRequest
parent (	
prefix (	
	page_size (\r

page_token (	
	delimiter (	-
\vconsistency (2.conclave.v1.Consistency"Ç
ListFilesResponse 
files (\v2.conclave.v1.File
next_page_token (	
\brevision (
\x07folders (	
history_start_revision (4
room_create_time (\v2.google.protobuf.Timestamp"
MoveFileRequest\f
name (	
\bnew_path (	
	overwrite (\b-
	condition (\v2.conclave.v1.FileCondition

request_id (	BÐê\x1B"E
MoveFileResponse
file (\v2.conclave.v1.File
\brevision ("y
DeleteFileRequest\f
name (	-
	condition (\v2.conclave.v1.FileCondition

request_id (	BÐê\x1B\r
purge
 (\b"I
DeleteFileResponse
\brevision (
\x07deleted (\b
\btrash_id
 (	"K
WatchFilesRequest
parent (	
after_revision (
prefix (	"¢
WatchFilesResponse
\brevision (.
\vevent_batch\f (\v2.conclave.v1.EventBatchH\0
gap\r (\v2.conclave.v1.GapH\0!
live (\v2.conclave.v1.LiveH\0B
body"U
DescribeFilesRequest
parent (	-
\vconsistency (2.conclave.v1.Consistency"ê
DescribeFilesResponse

file_count (
\fupload_count (
embedded_bytes (
\fobject_bytes (
\rretired_bytes (

part_count ('
limits\x07 (\v2.conclave.v1.FileLimits
\brevision\b (
\vlimits_etag	 (	"
UpdateFileLimitsRequest
parent (	'
limits (\v2.conclave.v1.FileLimits

request_id (	BÐê\x1B
etag (	BÐê\x1B",
UpdateFileLimitsResponse
\brevision (2õ
\vFileService
\x07PutFile\x1B.conclave.v1.PutFileRequest.conclave.v1.PutFileResponse"?Êê\x1B\f\b (08\0âê\x1B+POST /v1/[rooms/{room}/files/{path...}]:put
\fCreateUpload .conclave.v1.CreateUploadRequest!.conclave.v1.CreateUploadResponse"HÊê\x1B\f\b (08\0âê\x1B4POST /v1/[rooms/{room}/files/{path...}]:createUpload

UploadPart.conclave.v1.UploadPartRequest.conclave.v1.UploadPartResponse"FÊê\x1B\f\b (08\0âê\x1B2POST /v1/[rooms/{room}/files/{path...}]:uploadPart
\fFinishUpload .conclave.v1.FinishUploadRequest!.conclave.v1.FinishUploadResponse"HÊê\x1B\f\b (08\0âê\x1B4POST /v1/[rooms/{room}/files/{path...}]:finishUpload
\fDeleteUpload .conclave.v1.DeleteUploadRequest!.conclave.v1.DeleteUploadResponse"HÊê\x1B\f\b (08\0âê\x1B4POST /v1/[rooms/{room}/files/{path...}]:deleteUpload
	GetUpload.conclave.v1.GetUploadRequest.conclave.v1.GetUploadResponse"=Êê\x1B\b\b (âê\x1B-GET /v1/[rooms/{room}/files/{path...}]:upload
\vListUploads.conclave.v1.ListUploadsRequest .conclave.v1.ListUploadsResponse".Êê\x1B\b\b (âê\x1BGET /v1/[rooms/{room}]/uploads
\x07GetFile\x1B.conclave.v1.GetFileRequest.conclave.v1.GetFileResponse"?Êê\x1B\b\b (âê\x1B/GET /v1/[rooms/{room}/files/{path...}]:describe
\bReadFile.conclave.v1.ReadFileRequest.conclave.v1.ReadFileResponse";Êê\x1B\b\b (âê\x1B+GET /v1/[rooms/{room}/files/{path...}]:readx
	ListFiles.conclave.v1.ListFilesRequest.conclave.v1.ListFilesResponse",Êê\x1B\b\b (âê\x1BGET /v1/[rooms/{room}]/files
\bMoveFile.conclave.v1.MoveFileRequest.conclave.v1.MoveFileResponse"@Êê\x1B\f\b (08\0âê\x1B,POST /v1/[rooms/{room}/files/{path...}]:move

DeleteFile.conclave.v1.DeleteFileRequest.conclave.v1.DeleteFileResponse"=Êê\x1B\f\b (08\0âê\x1B)DELETE /v1/[rooms/{room}/files/{path...}]

WatchFiles.conclave.v1.WatchFilesRequest.conclave.v1.WatchFilesResponse"4Êê\x1B
\b (âê\x1B"GET /v1/[rooms/{room}]/files:watch0
\rDescribeFiles!.conclave.v1.DescribeFilesRequest".conclave.v1.DescribeFilesResponse"5Êê\x1B\b\b (âê\x1B%GET /v1/[rooms/{room}]/files:describe
UpdateFileLimits$.conclave.v1.UpdateFileLimitsRequest%.conclave.v1.UpdateFileLimitsResponse"9Êê\x1B\f\b (08âê\x1B%PATCH /v1/[rooms/{room}]/files:limitsB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[U,k,p0,b,I,S,R]);var Ea=g(io,0);var co=m(btoa(`
conclave/v1/job_service.proto\vconclave.v1"
\rGetJobRequest\f
name (	"A
GetJobResponse
job (\v2.conclave.v1.Job
\brevision ("
WatchJobRequest\f
name (	" 
WatchJobResponse
\brevision (.
\vevent_batch\f (\v2.conclave.v1.EventBatchH\0
gap\r (\v2.conclave.v1.GapH\0!
live (\v2.conclave.v1.LiveH\0B
body"
ListJobsRequest
parent (	
	page_size (\r

page_token (	$
state (2.conclave.v1.JobState
\fnewest_first (\b"]
ListJobsResponse
jobs (\v2.conclave.v1.Job
next_page_token (	
\brevision (":
CancelJobRequest\f
name (	

request_id (	BÐê\x1B"8
CancelJobResponse
	cancelled (\b
\brevision ("N
DeleteJobRequest\f
name (	

request_id (	BÐê\x1B
etag (	BÐê\x1B"%
DeleteJobResponse
\brevision ("Ù
UpdateJobRequest\f
name (	
\x07attempt (\r'
\bprogress (\v2.conclave.v1.JobValue%
result (\v2.conclave.v1.JobValue\f
step (	

request_id (	BÐê\x1B
failed\x07 (\b
nested\b (\b
forget	 (\b":
UpdateJobResponse
\brevision (
\vstep_number (\r"/
GetJobStepRequest\f
name (	\f
step (	"q
GetJobStepResponse%
result (\v2.conclave.v1.JobValue
\brevision ("
step (\v2.conclave.v1.JobStep"L
ListJobStepsRequest
parent (	
	page_size (\r

page_token (	"¯
ListJobStepsResponse#
steps (\v2.conclave.v1.JobStep
next_page_token (	
\brevision (
	last_step (\r
parked_after_step (\rH\0B
_parked_after_step"
BeginJobWaitRequest\f
name (	
\x07attempt (\r\f
step (	
signal (	*
\x07timeout (\v2.google.protobuf.Duration

request_id (	BÐê\x1B"=
BeginJobWaitResponse
\vstep_number (\r
\brevision ("
SpawnJobRequest\f
name (	
\x07attempt (\r\f
step (	\r
queue (	"
item (\v2.conclave.v1.NewItem

request_id (	BÐê\x1B"3
SpawnJobResponse\r
child (	
\brevision ("X
ParkJobRequest\f
name (	
\x07attempt (\r\r
steps (	

request_id (	BÐê\x1B"3
ParkJobResponse
parked (\b
\brevision ("
SignalJobRequest\f
name (	
signal (	$
value (\v2.conclave.v1.JobValue
\bif_first (\b

request_id (	BÐê\x1B"%
SignalJobResponse
\brevision ("L
ListJobWaitsRequest
parent (	
	page_size (\r

page_token (	"f
ListJobWaitsResponse#
waits (\v2.conclave.v1.JobStep
next_page_token (	
\brevision (2ð\r

JobServicet
GetJob.conclave.v1.GetJobRequest\x1B.conclave.v1.GetJobResponse"1Êê\x1B\b\b (âê\x1B!GET /v1/[rooms/{room}/jobs/{job}]
\bWatchJob.conclave.v1.WatchJobRequest.conclave.v1.WatchJobResponse"9Êê\x1B
\b (âê\x1B'GET /v1/[rooms/{room}/jobs/{job}]:watch0
\bListJobs.conclave.v1.ListJobsRequest.conclave.v1.ListJobsResponse";Êê\x1B	\b¥ (âê\x1B*GET /v1/[rooms/{room}/queues/{queue}]/jobs
	CancelJob.conclave.v1.CancelJobRequest.conclave.v1.CancelJobResponse"=Êê\x1B\f\b (08\0âê\x1B)POST /v1/[rooms/{room}/jobs/{job}]:cancel
	DeleteJob.conclave.v1.DeleteJobRequest.conclave.v1.DeleteJobResponse"8Êê\x1B\f\b (08\0âê\x1B$DELETE /v1/[rooms/{room}/jobs/{job}]
	UpdateJob.conclave.v1.UpdateJobRequest.conclave.v1.UpdateJobResponse"7Êê\x1B\f\b\x07 (08\0âê\x1B#PATCH /v1/[rooms/{room}/jobs/{job}]

GetJobStep.conclave.v1.GetJobStepRequest.conclave.v1.GetJobStepResponse"6Êê\x1B\b\b\x07 (âê\x1B&GET /v1/[rooms/{room}/jobs/{job}]:step
\fListJobSteps .conclave.v1.ListJobStepsRequest!.conclave.v1.ListJobStepsResponse"8Êê\x1B	\b¥ (âê\x1B'GET /v1/[rooms/{room}/jobs/{job}]/steps
\fBeginJobWait .conclave.v1.BeginJobWaitRequest!.conclave.v1.BeginJobWaitResponse";Êê\x1B\f\b\x07 (08\0âê\x1B'POST /v1/[rooms/{room}/jobs/{job}]:wait
\bSpawnJob.conclave.v1.SpawnJobRequest.conclave.v1.SpawnJobResponse"<Êê\x1B\f\b\x07 (08\0âê\x1B(POST /v1/[rooms/{room}/jobs/{job}]:spawn
\x07ParkJob\x1B.conclave.v1.ParkJobRequest.conclave.v1.ParkJobResponse";Êê\x1B\f\b\x07 (08\0âê\x1B'POST /v1/[rooms/{room}/jobs/{job}]:park
	SignalJob.conclave.v1.SignalJobRequest.conclave.v1.SignalJobResponse"=Êê\x1B\f\b (08\0âê\x1B)POST /v1/[rooms/{room}/jobs/{job}]:signal
\fListJobWaits .conclave.v1.ListJobWaitsRequest!.conclave.v1.ListJobWaitsResponse",Êê\x1B\b\b (âê\x1BGET /v1/[rooms/{room}]/waitsB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[k,j,b,O,I,S]);var _a=g(co,0);var be=m(btoa(`
#conclave/v1/messaging_service.proto\vconclave.v1"h
PostMessageRequest
parent (	(
\x07message (\v2.conclave.v1.NewMessage

request_id (	BÐê\x1B"H
PostMessageResponse
\brevision (
lane (2.conclave.v1.Lane"þ
ListMessagesRequest
parent (	
	page_size (\r

page_token (	
\fnewest_first (\b\r
types (	
\fafter_number (
\rbefore_number\x07 (
after_revision\b (
before_revision	 (-
\vconsistency
 (2.conclave.v1.Consistency"
ListMessagesResponse,
\bmessages (\v2.conclave.v1.ListedMessage
next_page_token (	
\brevision (
\fstored_count (
\vlast_number ("
\rListedMessage
number (
\brevision ((
time (\v2.google.protobuf.Timestamp
sender (	%
\x07message (\v2.conclave.v1.Message"?
FollowMessagesRequest
parent (	
after_revision ("¦
FollowMessagesResponse
\brevision (.
\vevent_batch\f (\v2.conclave.v1.EventBatchH\0
gap\r (\v2.conclave.v1.GapH\0!
live (\v2.conclave.v1.LiveH\0B
body"\\
SendEphemeralRequest
parent (	(
\x07message (\v2.conclave.v1.NewMessage

to (	"a
SendEphemeralResponse
receiver_count (\r
lane (2.conclave.v1.Lane
\x07missing (	"B
ReceiveEphemeralRequest
parent (	
participant_uid (	"¨
ReceiveEphemeralResponse
\brevision (.
\vevent_batch\f (\v2.conclave.v1.EventBatchH\0
gap\r (\v2.conclave.v1.GapH\0!
live (\v2.conclave.v1.LiveH\0B
body2ß
MessagingService
\vPostMessage.conclave.v1.PostMessageRequest .conclave.v1.PostMessageResponse"2Êê\x1B
\b	(08\0âê\x1B POST /v1/[rooms/{room}]/messages
\fListMessages .conclave.v1.ListMessagesRequest!.conclave.v1.ListMessagesResponse"/Êê\x1B\b\b
 (âê\x1BGET /v1/[rooms/{room}]/messages
FollowMessages".conclave.v1.FollowMessagesRequest#.conclave.v1.FollowMessagesResponse"5Êê\x1B\b\b
(âê\x1B%GET /v1/[rooms/{room}]/messages:watch0
\rSendEphemeral!.conclave.v1.SendEphemeralRequest".conclave.v1.SendEphemeralResponse"3Êê\x1B
\b(08\0âê\x1B!POST /v1/[rooms/{room}]/ephemeral
ReceiveEphemeral$.conclave.v1.ReceiveEphemeralRequest%.conclave.v1.ReceiveEphemeralResponse"6Êê\x1B\b\b
(âê\x1B&GET /v1/[rooms/{room}]/ephemeral:watch0B%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[U,k,z,b,I,R]);var xa=g(be,0);var Ta=m(btoa(`
"conclave/v1/queue_inspection.proto\vconclave.v1"
SearchItemsRequest
parent (	%
state (2.conclave.v1.ItemState
\fdead_letters (\b\f
text (	
\fsource_queue (	\r
cause (	
max_body_bytes\x07 (\r
	page_size\b (\r

page_token	 (	-
\vconsistency
 (2.conclave.v1.Consistency"g
SearchItemsResponse%
items (\v2.conclave.v1.QueueItem
next_page_token (	
\brevision ("
CountDeadLettersRequest
parent (	\f
text (	
\fsource_queue (	

page_token (	-
\vconsistency (2.conclave.v1.Consistency"s
CountDeadLettersResponse,
causes (\v2.conclave.v1.DeadLetterCause
next_page_token (	
\brevision (" 
DeadLetterCause\r
cause (	\r
count (.

first_time (\v2.google.protobuf.Timestamp-
	last_time (\v2.google.protobuf.Timestamp
\bconsumer (	"
RedriveItemsRequest
parent (	\r
items (\f
text (	
\fsource_queue (	\r
cause (	

page_token (	

request_id\x07 (	BÐê\x1B"V
RedriveItemsResponse
\vmoved_count (
next_page_token (	
\brevision ("P
GetQueueSeriesRequest\f
name (	)
period (\v2.google.protobuf.Duration"U
GetQueueSeriesResponse)
\x07samples (\v2.conclave.v1.QueueSample
\brevision ("
\vQueueSample(
time (\v2.google.protobuf.Timestamp
\vready_count (
\fleased_count (\f
sent (\r
acked (\f
dead (B%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[U,b,O,S,R]);var ge=m(btoa(`
conclave/v1/queue_service.proto\vconclave.v1"
SendItemsRequest
parent (	#
items (\v2.conclave.v1.NewItem
create (\bH\0

request_id (	BÐê\x1BB	
\x07_create"M
SendItemsResponse

first_item (
\brevision (

duplicates (\r"þ
ReceiveItemsRequest
parent (	
	max_items (\r'
wait (\v2.google.protobuf.Duration(
lease (\v2.google.protobuf.Duration
\bconsumer (	
create (\bH\0

request_id\x07 (	BÐê\x1B
take\b (\bBÐê\x1B
	restarted	 (\bB	
\x07_create"S
ReceiveItemsResponse)

deliveries (\v2.conclave.v1.Delivery
\brevision ("q
ConsumeItemsRequest
parent (	
\bconsumer (	
window (\r(
lease (\v2.google.protobuf.Duration"¤
ConsumeItemsResponse
\brevision (.
\vevent_batch\f (\v2.conclave.v1.EventBatchH\0
gap\r (\v2.conclave.v1.GapH\0!
live (\v2.conclave.v1.LiveH\0B
body"m
AckDeliveriesRequest
parent (	+

deliveries (\v2.conclave.v1.DeliveryId

request_id (	BÐê\x1B"Å
AckDeliveriesResponse:
\x07results (2).conclave.v1.AckDeliveriesResponse.Result
\brevision ("^
Result
RESULT_UNSPECIFIED\0
\fRESULT_ACKED
RESULT_ALREADY_ACKED
\fRESULT_STALE"
NackDeliveriesRequest
parent (	+

deliveries (\v2.conclave.v1.DeliveryId(
delay (\v2.google.protobuf.Duration
reject (\b
reason (	

request_id (	BÐê\x1B
\x07release\x07 (\b0
\rdefault_delay\b (\v2.google.protobuf.Duration\r
spare	 (\b"f
NackDeliveriesResponse:
\x07results (2).conclave.v1.AckDeliveriesResponse.Result
\brevision ("
ExtendLeasesRequest
parent (	+

deliveries (\v2.conclave.v1.DeliveryId(
lease (\v2.google.protobuf.Duration

request_id (	BÐê\x1B"d
ExtendLeasesResponse:
\x07results (2).conclave.v1.AckDeliveriesResponse.Result
\brevision ("j
CreateQueueRequest\f
name (	,
\bsettings (\v2.conclave.v1.QueueSettings

request_id (	BÐê\x1B"J
CreateQueueResponse!
queue (\v2.conclave.v1.Queue
\brevision ("~
UpdateQueueRequest\f
name (	,
\bsettings (\v2.conclave.v1.QueueSettings

request_id (	BÐê\x1B
etag (	BÐê\x1B"J
UpdateQueueResponse!
queue (\v2.conclave.v1.Queue
\brevision ("P
DeleteQueueRequest\f
name (	

request_id (	BÐê\x1B
etag (	BÐê\x1B"'
DeleteQueueResponse
\brevision ("M
CancelItemsRequest
parent (	\r
items (

request_id (	BÐê\x1B"½
CancelItemsResponse8
\x07results (2'.conclave.v1.CancelItemsResponse.Result
\brevision ("Z
Result
RESULT_UNSPECIFIED\0
RESULT_CANCELLED
\vRESULT_GONE
\rRESULT_LEASED"d
MoveItemsRequest
parent (	
\vdestination (	
	max_items (\r

request_id (	BÐê\x1B"S
MoveItemsResponse
\vmoved_count (
remaining_count (
\brevision ("d
PurgeItemsRequest
parent (	
	max_items (\r

request_id (	BÐê\x1B
etag (	BÐê\x1B"U
PurgeItemsResponse
\fpurged_count (
remaining_count (
\brevision ("
ListItemsRequest
parent (	%
state (2.conclave.v1.ItemState
	page_size (\r

page_token (	-
\vconsistency (2.conclave.v1.Consistency"e
ListItemsResponse%
items (\v2.conclave.v1.QueueItem
next_page_token (	
\brevision ("]
GetItemRequest
parent (	\f
item (-
\vconsistency (2.conclave.v1.Consistency"I
GetItemResponse$
item (\v2.conclave.v1.QueueItem
\brevision ("S
GetQueueStatsRequest\f
name (	-
\vconsistency (2.conclave.v1.Consistency"t
GetQueueStatsResponse!
queue (\v2.conclave.v1.Queue&
stats (\v2.conclave.v1.QueueStats
\brevision ("N
GetQueueRequest\f
name (	-
\vconsistency (2.conclave.v1.Consistency"G
GetQueueResponse!
queue (\v2.conclave.v1.Queue
\brevision ("y
ListQueuesRequest
parent (	
	page_size (\r

page_token (	-
\vconsistency (2.conclave.v1.Consistency"c
ListQueuesResponse"
queues (\v2.conclave.v1.Queue
next_page_token (	
\brevision (2û
\fQueueService
\vCreateQueue.conclave.v1.CreateQueueRequest .conclave.v1.CreateQueueResponse"8Êê\x1B
\b(08\0âê\x1B&POST /v1/[rooms/{room}/queues/{queue}]
\vUpdateQueue.conclave.v1.UpdateQueueRequest .conclave.v1.UpdateQueueResponse"9Êê\x1B
\b(08\0âê\x1B'PATCH /v1/[rooms/{room}/queues/{queue}]
\vDeleteQueue.conclave.v1.DeleteQueueRequest .conclave.v1.DeleteQueueResponse":Êê\x1B
\b(08\0âê\x1B(DELETE /v1/[rooms/{room}/queues/{queue}]
	SendItems.conclave.v1.SendItemsRequest.conclave.v1.SendItemsResponse">Êê\x1B
\b!(08\0âê\x1B,POST /v1/[rooms/{room}/queues/{queue}]/items
\fReceiveItems .conclave.v1.ReceiveItemsRequest!.conclave.v1.ReceiveItemsResponse"@Êê\x1B
\b\x07(08\0âê\x1B.POST /v1/[rooms/{room}/queues/{queue}]:receive
\fConsumeItems .conclave.v1.ConsumeItemsRequest!.conclave.v1.ConsumeItemsResponse"AÊê\x1B\f\b\x07(08\0âê\x1B-GET /v1/[rooms/{room}/queues/{queue}]:consume0
\rAckDeliveries!.conclave.v1.AckDeliveriesRequest".conclave.v1.AckDeliveriesResponse"<Êê\x1B
\b\x07(08\0âê\x1B*POST /v1/[rooms/{room}/queues/{queue}]:ack
NackDeliveries".conclave.v1.NackDeliveriesRequest#.conclave.v1.NackDeliveriesResponse"=Êê\x1B
\b\x07(08\0âê\x1B+POST /v1/[rooms/{room}/queues/{queue}]:nack
\fExtendLeases .conclave.v1.ExtendLeasesRequest!.conclave.v1.ExtendLeasesResponse"?Êê\x1B
\b\x07(08\0âê\x1B-POST /v1/[rooms/{room}/queues/{queue}]:extend
\vCancelItems.conclave.v1.CancelItemsRequest .conclave.v1.CancelItemsResponse"?Êê\x1B
\b(08\0âê\x1B-POST /v1/[rooms/{room}/queues/{queue}]:cancel
	MoveItems.conclave.v1.MoveItemsRequest.conclave.v1.MoveItemsResponse"=Êê\x1B
\b\x07(08\0âê\x1B+POST /v1/[rooms/{room}/queues/{queue}]:move

PurgeItems.conclave.v1.PurgeItemsRequest.conclave.v1.PurgeItemsResponse">Êê\x1B
\b\x07(08\0âê\x1B,POST /v1/[rooms/{room}/queues/{queue}]:purge
	ListItems.conclave.v1.ListItemsRequest.conclave.v1.ListItemsResponse":Êê\x1B\x07\b¥(âê\x1B+GET /v1/[rooms/{room}/queues/{queue}]/items
\x07GetItem\x1B.conclave.v1.GetItemRequest.conclave.v1.GetItemResponse"CÊê\x1B	\b¥ (âê\x1B2GET /v1/[rooms/{room}/queues/{queue}]/items/{item}
\vSearchItems.conclave.v1.SearchItemsRequest .conclave.v1.SearchItemsResponse"=Êê\x1B	\b¥ (âê\x1B,GET /v1/[rooms/{room}/queues/{queue}]:search
CountDeadLetters$.conclave.v1.CountDeadLettersRequest%.conclave.v1.CountDeadLettersResponse"=Êê\x1B	\b¥ (âê\x1B,GET /v1/[rooms/{room}/queues/{queue}]/causes
\fRedriveItems .conclave.v1.RedriveItemsRequest!.conclave.v1.RedriveItemsResponse"BÊê\x1B\f\b\x07 (08\0âê\x1B.POST /v1/[rooms/{room}/queues/{queue}]:redrive
GetQueueSeries".conclave.v1.GetQueueSeriesRequest#.conclave.v1.GetQueueSeriesResponse"<Êê\x1B\b\b\b (âê\x1B,GET /v1/[rooms/{room}/queues/{queue}]/series
\rGetQueueStats!.conclave.v1.GetQueueStatsRequest".conclave.v1.GetQueueStatsResponse"9Êê\x1B\b\b(âê\x1B+GET /v1/[rooms/{room}/queues/{queue}]/stats|
\bGetQueue.conclave.v1.GetQueueRequest.conclave.v1.GetQueueResponse"3Êê\x1B\b\b(âê\x1B%GET /v1/[rooms/{room}/queues/{queue}]z

ListQueues.conclave.v1.ListQueuesRequest.conclave.v1.ListQueuesResponse"+Êê\x1B\b\b(âê\x1BGET /v1/[rooms/{room}]/queuesB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[U,k,b,O,Ta,I,S]);var Ma=g(ge,0);var fe=m(btoa(`
conclave/v1/state_service.proto\vconclave.v1"º
PutEntryRequest\f
name (	\r
value (\f:
\x07headers (\v2).conclave.v1.PutEntryRequest.HeadersEntry&
ttl (\v2.google.protobuf.Duration.
	condition (\v2\x1B.conclave.v1.EntryCondition
return_previous (\b

request_id\x07 (	BÐê\x1B
\vkeep_expiry\b (\b.
\fHeadersEntry\v
key (	\r
value (	:8"J
PutEntryResponse
\brevision ($
\bprevious (\v2.conclave.v1.Entry"»
AddToEntryRequest\f
name (	\r
delta (&
ttl (\v2.google.protobuf.Duration.
	condition (\v2\x1B.conclave.v1.EntryCondition
return_previous (\b

request_id\x07 (	BÐê\x1B"Y
AddToEntryResponse
\brevision ($
\bprevious (\v2.conclave.v1.Entry\v
sum ("
DeleteEntryRequest\f
name (	.
	condition (\v2\x1B.conclave.v1.EntryCondition
return_previous (\b

request_id\x07 (	BÐê\x1B"^
DeleteEntryResponse
\brevision ($
\bprevious (\v2.conclave.v1.Entry
\x07deleted (\b"p
DeleteEntriesRequest
parent (	
prefix (	

request_id (	BÐê\x1B\v
all (\b
	after_key (	"\`
DeleteEntriesResponse
\brevision (
\rdeleted_count (\f
more (\b
\blast_key (	"b
GetEntryRequest\f
name (	-
\vconsistency (2.conclave.v1.Consistency

for_update (\b"G
GetEntryResponse!
entry (\v2.conclave.v1.Entry
\brevision ("Á
ListEntriesRequest
parent (	
prefix (	
	page_size (\r

page_token (	-
\vconsistency (2.conclave.v1.Consistency
	keys_only (\b
\x07reverse\x07 (\b
	start_key\b (	"
ListEntriesResponse#
\x07entries (\v2.conclave.v1.Entry
next_page_token (	
\brevision (
\x07changed (\b
\rrange_applied (\b"
ListEntryChangesRequest
parent (	
after_revision (
prefix (	\v
key (	
	page_size (\r

page_token (	"
ListEntryChangesResponse"
events (\v2.conclave.v1.Event
next_page_token (	
\brevision (\x1B
kept_after_revision ("l
WatchEntriesRequest
parent (	
after_revision (
prefix (	\v
key (	
\bprogress (\b"¤
WatchEntriesResponse
\brevision (.
\vevent_batch\f (\v2.conclave.v1.EventBatchH\0
gap\r (\v2.conclave.v1.GapH\0!
live (\v2.conclave.v1.LiveH\0B
body"(
RequestProgressRequest
parent (	"+
RequestProgressResponse
\brevision ("U
DescribeStateRequest
parent (	-
\vconsistency (2.conclave.v1.Consistency"Ä
DescribeStateResponse
\ventry_count (

size_bytes (
\fchange_count (\x1B
kept_after_revision ((
limits (\v2.conclave.v1.StateLimits
\brevision (
\vlimits_etag\x07 (	"
UpdateStateLimitsRequest
parent (	(
limits (\v2.conclave.v1.StateLimits

request_id (	BÐê\x1B
etag (	BÐê\x1B"-
UpdateStateLimitsResponse
\brevision (2´\f
\fStateService
\bPutEntry.conclave.v1.PutEntryRequest.conclave.v1.PutEntryResponse"9Êê\x1B\f\b (08\0âê\x1B%PUT /v1/[rooms/{room}/state/{key...}]

AddToEntry.conclave.v1.AddToEntryRequest.conclave.v1.AddToEntryResponse">Êê\x1B\f\b (08\0âê\x1B*POST /v1/[rooms/{room}/state/{key...}]:add
\vDeleteEntry.conclave.v1.DeleteEntryRequest .conclave.v1.DeleteEntryResponse"<Êê\x1B\f\b (08\0âê\x1B(DELETE /v1/[rooms/{room}/state/{key...}]
\rDeleteEntries!.conclave.v1.DeleteEntriesRequest".conclave.v1.DeleteEntriesResponse"8Êê\x1B\f\b (08\0âê\x1B$POST /v1/[rooms/{room}]/state:delete~
\bGetEntry.conclave.v1.GetEntryRequest.conclave.v1.GetEntryResponse"5Êê\x1B\b\b (âê\x1B%GET /v1/[rooms/{room}/state/{key...}]~
\vListEntries.conclave.v1.ListEntriesRequest .conclave.v1.ListEntriesResponse",Êê\x1B\b\b (âê\x1BGET /v1/[rooms/{room}]/state
ListEntryChanges$.conclave.v1.ListEntryChangesRequest%.conclave.v1.ListEntryChangesResponse"4Êê\x1B\b\b (âê\x1B$GET /v1/[rooms/{room}]/state:changes
\fWatchEntries .conclave.v1.WatchEntriesRequest!.conclave.v1.WatchEntriesResponse"4Êê\x1B
\b (âê\x1B"GET /v1/[rooms/{room}]/state:watch0
RequestProgress#.conclave.v1.RequestProgressRequest$.conclave.v1.RequestProgressResponse"6Êê\x1B\b\b (âê\x1B&POST /v1/[rooms/{room}]/state:progress
\rDescribeState!.conclave.v1.DescribeStateRequest".conclave.v1.DescribeStateResponse"5Êê\x1B\b\b (âê\x1B%GET /v1/[rooms/{room}]/state:describe
UpdateStateLimits%.conclave.v1.UpdateStateLimitsRequest&.conclave.v1.UpdateStateLimitsResponse"9Êê\x1B\f\b (08âê\x1B%PATCH /v1/[rooms/{room}]/state:limitsB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[U,k,b,I,X,S]);var Da=g(fe,0);var Re=m(btoa(`
 conclave/v1/stream_service.proto\vconclave.v1"ó
AppendToStreamRequest\f
name (	\f
data (\f
\fcontent_type (	'
writer (\v2.conclave.v1.JobAttempt
\x07restart (\b
\rif_end_offset (H\0&
ttl\x07 (\v2.google.protobuf.Duration

request_id\b (	BÐê\x1BB
_if_end_offset"T
AppendToStreamResponse
\fstart_offset (

end_offset (
\brevision ("t
CloseStreamRequest\f
name (	\r
error (	'
writer (\v2.conclave.v1.JobAttempt

request_id (	BÐê\x1B"'
CloseStreamResponse
\brevision ("Q
DeleteStreamRequest\f
name (	

request_id (	BÐê\x1B
etag (	BÐê\x1B"(
DeleteStreamResponse
\brevision ("1
ReadStreamRequest\f
name (	
offset ("t
ReadStreamResponse#
stream (\v2.conclave.v1.Stream'
piece (\v2.conclave.v1.StreamPiece
\brevision ("f
FollowStreamRequest\f
name (	
after_revision (
offset (\v
job (	\f
wait (\b"¤
FollowStreamResponse
\brevision (.
\vevent_batch\f (\v2.conclave.v1.EventBatchH\0
gap\r (\v2.conclave.v1.GapH\0!
live (\v2.conclave.v1.LiveH\0B
body"[
ListStreamsRequest
parent (	
	page_size (\r

page_token (	
prefix (	"f
ListStreamsResponse$
\x07streams (\v2.conclave.v1.Stream
next_page_token (	
\brevision (2\x07
\rStreamService
AppendToStream".conclave.v1.AppendToStreamRequest#.conclave.v1.AppendToStreamResponse"=Êê\x1B\f\b$ (08\0âê\x1B)POST /v1/[rooms/{room}/streams/{path...}]
\vCloseStream.conclave.v1.CloseStreamRequest .conclave.v1.CloseStreamResponse"CÊê\x1B\f\b$ (08\0âê\x1B/POST /v1/[rooms/{room}/streams/{path...}]:close
\fDeleteStream .conclave.v1.DeleteStreamRequest!.conclave.v1.DeleteStreamResponse"?Êê\x1B\f\b$ (08\0âê\x1B+DELETE /v1/[rooms/{room}/streams/{path...}]

ReadStream.conclave.v1.ReadStreamRequest.conclave.v1.ReadStreamResponse"8Êê\x1B\b\b# (âê\x1B(GET /v1/[rooms/{room}/streams/{path...}]
\fFollowStream .conclave.v1.FollowStreamRequest!.conclave.v1.FollowStreamResponse"AÊê\x1B
\b# (âê\x1B/GET /v1/[rooms/{room}/streams/{path...}]:follow0
\vListStreams.conclave.v1.ListStreamsRequest .conclave.v1.ListStreamsResponse".Êê\x1B\b\b (âê\x1BGET /v1/[rooms/{room}]/streamsB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[k,j,b,I,O0,S]);var qa=g(Re,0);var U0=m(btoa(`
conclave/v1/trash.proto\vconclave.v1"ä

TrashEntry

id (	\f
room (	$
kind (2.conclave.v1.TrashKind\f
path (	
branch (	

size_bytes (
\x07deleter\x07 (	/
\vdelete_time\b (\v2.google.protobuf.Timestamp/
\vexpire_time	 (\v2.google.protobuf.Timestamp=
\vannotations
 (\v2(.conclave.v1.TrashEntry.AnnotationsEntry2
AnnotationsEntry\v
key (	\r
value (	:8"´
\vTrashFilter

id (	
\x07last_id (	$
kind (2.conclave.v1.TrashKind\f
path (	
\vpath_prefix (	
\x07deleter (	.

since_time\x07 (\v2.google.protobuf.Timestamp*°
	TrashKind
TRASH_KIND_UNSPECIFIED\0
TRASH_KIND_ROOM
TRASH_KIND_DOCUMENT
TRASH_KIND_FILE
TRASH_KIND_DATABASE
TRASH_KIND_TABLE
TRASH_KIND_MEMORYB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[R]);var tu=(a=>(a[a.UNSPECIFIED=0]="UNSPECIFIED",a[a.ROOM=1]="ROOM",a[a.DOCUMENT=2]="DOCUMENT",a[a.FILE=3]="FILE",a[a.DATABASE=4]="DATABASE",a[a.TABLE=5]="TABLE",a[a.MEMORY=6]="MEMORY",a))(tu||{});var Ia=m(btoa(`
conclave/v1/commit.proto\vconclave.v1"È
CommitCondition+
entry (\v2.conclave.v1.EntryRevisionH\01
	unchanged (\v2.conclave.v1.UnchangedPrefixH\00
\bdelivery (\v2.conclave.v1.CurrentDeliveryH\01
\bdocument (\v2.conclave.v1.DocumentRevisionH\0
etag (	H\0)
file (\v2.conclave.v1.FileRevisionH\0-
\x07created\x07 (\v2.conclave.v1.EntryRevisionH\0B
kind"/
\rEntryRevision\f
name (	
\brevision ("F
CurrentDelivery
parent (	#
id (\v2.conclave.v1.DeliveryId"2
DocumentRevision\f
name (	
\brevision (".
\fFileRevision\f
name (	
\brevision ("ý\x07
\vCommitWrite1
	put_entry (\v2.conclave.v1.PutEntryRequestH\06
\fadd_to_entry (\v2.conclave.v1.AddToEntryRequestH\07
\fdelete_entry (\v2.conclave.v1.DeleteEntryRequestH\03

send_items (\v2.conclave.v1.SendItemsRequestH\0;
ack_deliveries (\v2!.conclave.v1.AckDeliveriesRequestH\0=
nack_deliveries (\v2".conclave.v1.NackDeliveriesRequestH\07
\fpost_message\x07 (\v2.conclave.v1.PostMessageRequestH\05
\vpush_update\b (\v2.conclave.v1.PushUpdateRequestH\0/
\bput_file	 (\v2\x1B.conclave.v1.PutFileRequestH\09
\rfinish_upload
 (\v2 .conclave.v1.FinishUploadRequestH\01
	move_file\v (\v2.conclave.v1.MoveFileRequestH\05
\vdelete_file\f (\v2.conclave.v1.DeleteFileRequestH\0>
append_to_stream\r (\v2".conclave.v1.AppendToStreamRequestH\07
\fclose_stream (\v2.conclave.v1.CloseStreamRequestH\03

update_job (\v2.conclave.v1.UpdateJobRequestH\05
\vedit_blocks (\v2.conclave.v1.EditBlocksRequestH\0/
\fadd_to_trash (\v2.conclave.v1.AddToTrashH\05
take_from_trash (\v2.conclave.v1.TakeFromTrashH\0B
kind"d

AddToTrash
prefix (	&
entry (\v2.conclave.v1.TrashEntry
\x07payload (\f\r
purge (\b"!
\rTakeFromTrash
\brevision ("Ñ
\vWriteResult
\brevision (
sum (H\0
\x07deleted (\bH

first_item (H

duplicates (\r

end_offset (H
\btrash_id
 (	B
_sumB

\b_deletedB\r
\v_first_itemB\r
\v_end_offsetB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[ve,io,co,be,O,ge,X,fe,Re,U0]);var po=m(btoa(`
#conclave/v1/container_service.proto\vconclave.v1"Â
	Container\f
name (	

id (	
\fdisplay_name (	\r
image (	+
state (2.conclave.v1.Container.State
	exit_code (
\x07creator\x07 (	
\x07service\b (	\v
run	 (	
\x07private
 (\b/
\vcreate_time\v (\v2.google.protobuf.Timestamp-
	exit_time\f (\v2.google.protobuf.Timestamp
\vexit_reason\r (	)
ports (\v2.conclave.v1.ContainerPort"V
State
STATE_UNSPECIFIED\0
\rSTATE_CREATED
\rSTATE_RUNNING
\fSTATE_EXITED"0
\rContainerPort\f
port (\r
	room_port (\r"¨
ContainerMount\f
path (	
	read_only (\b
\vroom_folder (	H\0
	file_text (	H\0
image (	H\0
project_folder\x07 (	H\0
\fimage_folder (	B\b
source"E
\rRegistryLogin
\bregistry (	
\busername (	
\bpassword (	"
RunContainerRequest
parent (	

id (	
\fdisplay_name (	\r
image (	
\x07command (	
\vworking_dir (	F
\venvironment\x07 (\v21.conclave.v1.RunContainerRequest.EnvironmentEntry+
mounts\b (\v2\x1B.conclave.v1.ContainerMount*
logins	 (\v2.conclave.v1.RegistryLogin\r
token
 (	
\rwritable_root\v (\b
\x07private\f (\b
\x07service\r (	

request_id (	BÐê\x1B

memory_mib (\r

cpu_millis (\r
\fstop_seconds (\r)
ports (\v2.conclave.v1.ContainerPort
sealed (\b
	host_name (	
defer_host_name (\b
	on_demand (\b
\rholds_secrets (\b2
EnvironmentEntry\v
key (	\r
value (	:8"A
RunContainerResponse)
	container (\v2.conclave.v1.Container"1
GetContainerRequest\f
name (	\f
wait (\b"A
GetContainerResponse)
	container (\v2.conclave.v1.Container"N
ListContainersRequest
parent (	
	page_size (\r

page_token (	"]
ListContainersResponse*

containers (\v2.conclave.v1.Container
next_page_token (	"5
ReadContainerLogRequest\f
name (	\f
tail (\r"P
ReadContainerLogResponse\v
log (	'
\x07removed (\v2.conclave.v1.Container"O
ListServiceLogsRequest
parent (	
	page_size (\r

page_token (	"Y
ListServiceLogsResponse%
logs (\v2.conclave.v1.ServiceLog
next_page_token (	"D

ServiceLog)
	container (\v2.conclave.v1.Container\v
log (	"3
StopContainerRequest\f
name (	\r
force (\b"B
StopContainerResponse)
	container (\v2.conclave.v1.Container"O
DeleteContainerRequest\f
name (	\r
force (\b

request_id (	BÐê\x1B"
DeleteContainerResponse"×
ContainerInput\f
name (	.
log (\v2.conclave.v1.ContainerInput.LogH\00
exec (\v2 .conclave.v1.ContainerInput.ExecH\0
port (\rH\06
\bterminal (\v2$.conclave.v1.ContainerInput.Terminal\f
data (\f1
Log
follow (\b
tail (\rH\0B\x07
_tail
Exec
\x07command (	)
\bTerminal\r
width (\r
height (\rB\b
target"]
ContainerOutput\f
data (\f
standard_error (\f
	exit_code (H\0B\f

_exit_code2Ý\b
ContainerService
\fRunContainer .conclave.v1.RunContainerRequest!.conclave.v1.RunContainerResponse"8Êê\x1B\b (08@âê\x1B"POST /v1/[rooms/{room}]/containers
\fGetContainer .conclave.v1.GetContainerRequest!.conclave.v1.GetContainerResponse"?Êê\x1B
\b (@âê\x1B-GET /v1/[rooms/{room}/containers/{container}]
ListContainers".conclave.v1.ListContainersRequest#.conclave.v1.ListContainersResponse"3Êê\x1B
\b (@âê\x1B!GET /v1/[rooms/{room}]/containers¤
ReadContainerLog$.conclave.v1.ReadContainerLogRequest%.conclave.v1.ReadContainerLogResponse"CÊê\x1B
\b (@âê\x1B1GET /v1/[rooms/{room}/containers/{container}]/log
ListServiceLogs#.conclave.v1.ListServiceLogsRequest$.conclave.v1.ListServiceLogsResponse"@Êê\x1B
\b (@âê\x1B.GET /v1/[rooms/{room}/services/{service}]/logs¡
\rStopContainer!.conclave.v1.StopContainerRequest".conclave.v1.StopContainerResponse"IÊê\x1B\b (08@âê\x1B3POST /v1/[rooms/{room}/containers/{container}]:stop¤
DeleteContainer#.conclave.v1.DeleteContainerRequest$.conclave.v1.DeleteContainerResponse"FÊê\x1B\b (08@âê\x1B0DELETE /v1/[rooms/{room}/containers/{container}]B%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[b,R]);var La=g(po,0);var F0=m(btoa(`
conclave/v1/table.proto\vconclave.v1"é
Table\f
name (	\v
uid (	

size_bytes (/
\vcreate_time (\v2.google.protobuf.Timestamp
\x07version (
	row_count ()
\x07columns\x07 (\v2.conclave.v1.TableColumn
\farrow_schema\b (\f2
\bmetadata	 (\v2 .conclave.v1.Table.MetadataEntry(
\x07indexes
 (\v2.conclave.v1.TableIndex\f
etag\v (	/
\rMetadataEntry\v
key (	\r
value (	:8"å
\vTableColumn\f
name (	
	data_type (	
\brequired (\b*
\bchildren (\v2.conclave.v1.TableColumn\f
size (\r8
\bmetadata (\v2&.conclave.v1.TableColumn.MetadataEntry/
\rMetadataEntry\v
key (	\r
value (	:8"_
	TableData
format (	\f
data (\f\r
spool (	

part_sizes (\r
	row_count ("9
\fTableRecords)
\x07records (\v2.conclave.v1.TableRecord"6
\vTableRecord'
fields (\v2.conclave.v1.TableField"B

TableField\f
name (	&
value (\v2.conclave.v1.TableValue"4
	TableList'
values (\v2.conclave.v1.TableValue"

TableValue
\x07boolean (\bH\0
\x07integer (H\0
real (H\0
text (	H\0
binary (\fH\0
date (	H\0
	timestamp\x07 (	H\0
uuid\b (	H\0
json	 (	H\0&
list
 (\v2.conclave.v1.TableListH\0*
record\v (\v2.conclave.v1.TableRecordH\0B
kind"]
TableAssignment
column (	

expression (	&
value (\v2.conclave.v1.TableValue"
\fTableVersion
\x07version (/
\vcreate_time (\v2.google.protobuf.Timestamp
	operation (	
writer (	
	row_count ("¹

TableIndex\r
index (	
column (	*
kind (2.conclave.v1.TableIndex.Kind.
metric (2.conclave.v1.TableIndex.Metric\r
label (	"M
Kind
KIND_UNSPECIFIED\0
\vKIND_SCALAR\r
	KIND_TEXT
\vKIND_VECTOR"R
Metric
METRIC_UNSPECIFIED\0\r
	METRIC_L2
\rMETRIC_COSINE

METRIC_DOT"y
\vTableBranch
branch (	
\rparent_branch (	/
\vcreate_time (\v2.google.protobuf.Timestamp

unfinished (\b"L
\vTableSource\r
alias (	\r
table (	
branch (	
\x07version ("m

TableGrant\r
table (	
	namespace (	H\0\f
read (\b\r
write (\b\r
alter (\bB\f

_namespace"K
\fImportReport,
\x07columns (\v2\x1B.conclave.v1.ImportedColumn\r
notes (	"?
ImportedColumn\f
name (	
	data_type (	\f
note (	B%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[R]);var vR=v(F0,3);var bR=v(F0,7);var ka=m(btoa(`
"conclave/v1/database_service.proto\vconclave.v1"k
\bDatabase\f
name (	

size_bytes (/
\vcreate_time (\v2.google.protobuf.Timestamp\f
etag (	"U
\bSqlValue
\x07integer (H\0
real (H\0
text (	H\0
blob (\fH\0B
kind"/
SqlRow%
values (\v2.conclave.v1.SqlValue"0
	SqlColumn\f
name (	
\rdeclared_type (	"£
\fSqlStatement\v
sql (	)

parameters (\v2.conclave.v1.SqlValueH
named_parameters (\v2..conclave.v1.SqlStatement.NamedParametersEntry
expected_changes (H\0
single (\bM
NamedParametersEntry\v
key (	$
value (\v2.conclave.v1.SqlValue:8B
_expected_changes"¼
	SqlResult'
\x07columns (\v2.conclave.v1.SqlColumn!
rows (\v2.conclave.v1.SqlRow
\x07changes (
last_insert_rowid (\r
spool (	
\farrow_schema (\f

arrow_rows\x07 (\f"n
SqlTableAccess\f
read (	\r
write (	\r
alter (	
create (\b
\bunlisted (\b
denied (	"_
CreateDatabaseRequest\f
name (	
\x07replace (\b\r
spool (	

request_id (	BÐê\x1B"A
CreateDatabaseResponse'
\bdatabase (\v2.conclave.v1.Database""
GetDatabaseRequest\f
name (	">
GetDatabaseResponse'
\bdatabase (\v2.conclave.v1.Database"]
ListDatabasesRequest
parent (	
prefix (	
	page_size (\r

page_token (	"Z
ListDatabasesResponse(
	databases (\v2.conclave.v1.Database
next_page_token (	"b
DeleteDatabaseRequest\f
name (	

request_id (	BÐê\x1B\r
purge
 (\b
etag\v (	BÐê\x1B"*
DeleteDatabaseResponse
\btrash_id
 (	"%
ExportDatabaseRequest\f
name (	"'
ExportDatabaseResponse\r
spool (	"º
ExecuteSqlRequest\f
name (	-

statements (\v2.conclave.v1.SqlStatement
format (	
	read_only (\b+
access (\v2\x1B.conclave.v1.SqlTableAccess

request_id (	BÐê\x1B"=
ExecuteSqlResponse'
\x07results (\v2.conclave.v1.SqlResult"@
ReadSqlRowsRequest\f
name (	\r
spool (	\r
index (\r"F
ReadSqlRowsResponse!
rows (\v2.conclave.v1.SqlRow\f
more (\b"Å
ImportSqlRowsRequest\f
name (	\r
table (	
format (	\f
data (\f\r
spool (	4
mode (2&.conclave.v1.ImportSqlRowsRequest.Mode+
access\x07 (\v2\x1B.conclave.v1.SqlTableAccess

request_id\b (	BÐê\x1B"f
Mode
MODE_UNSPECIFIED\0
\vMODE_APPEND
\vMODE_CREATE
\fMODE_REPLACE
MODE_ADD_COLUMNS"S
ImportSqlRowsResponse
\x07changes ()
report (\v2.conclave.v1.ImportReport2

DatabaseService
CreateDatabase".conclave.v1.CreateDatabaseRequest#.conclave.v1.CreateDatabaseResponse"DÊê\x1B\b (08\0@âê\x1B.PUT /v1/[rooms/{room}/databases/{database...}]
\vGetDatabase.conclave.v1.GetDatabaseRequest .conclave.v1.GetDatabaseResponse"@Êê\x1B
\b (@âê\x1B.GET /v1/[rooms/{room}/databases/{database...}]
\rListDatabases!.conclave.v1.ListDatabasesRequest".conclave.v1.ListDatabasesResponse"2Êê\x1B
\b (@âê\x1B GET /v1/[rooms/{room}]/databases¢
DeleteDatabase".conclave.v1.DeleteDatabaseRequest#.conclave.v1.DeleteDatabaseResponse"GÊê\x1B\b (08\0@âê\x1B1DELETE /v1/[rooms/{room}/databases/{database...}]£
ExportDatabase".conclave.v1.ExportDatabaseRequest#.conclave.v1.ExportDatabaseResponse"HÊê\x1B
\b (@âê\x1B6POST /v1/[rooms/{room}/databases/{database...}]:export

ExecuteSql.conclave.v1.ExecuteSqlRequest.conclave.v1.ExecuteSqlResponse"MÊê\x1B\b (08\0@âê\x1B7POST /v1/[rooms/{room}/databases/{database...}]:execute
\vReadSqlRows.conclave.v1.ReadSqlRowsRequest .conclave.v1.ReadSqlRowsResponse"FÊê\x1B
\b (@âê\x1B4POST /v1/[rooms/{room}/databases/{database...}]:read¤
\rImportSqlRows!.conclave.v1.ImportSqlRowsRequest".conclave.v1.ImportSqlRowsResponse"LÊê\x1B\b (08\0@âê\x1B6POST /v1/[rooms/{room}/databases/{database...}]:importB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[b,F0,R]);var SR=v(ka,1);var Ga=g(ka,0);var cp=m(btoa(`
"conclave/v1/file_url_service.proto\vconclave.v1"
SignFileUrlRequest\f
name (	&
ttl (\v2.google.protobuf.Duration\r
write (\b
\bdownload (\b
	max_bytes (H\0\f
once (\bB\f

_max_bytes"g
SignFileUrlResponse\f
path (	/
\vexpire_time (\v2.google.protobuf.Timestamp
	signature (	2¡
FileUrlService
\vSignFileUrl.conclave.v1.SignFileUrlRequest .conclave.v1.SignFileUrlResponse"<Êê\x1B\b\b (âê\x1B,POST /v1/[rooms/{room}/files/{path...}]:signB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[b,S,R]);var Ca=g(cp,0);var pp=m(btoa(`
!conclave/v1/history_service.proto\vconclave.v1"Ï
ListEventsRequest
parent (	
after_revision (
\fmax_revision (.

start_time (\v2.google.protobuf.Timestamp,
\bend_time (\v2.google.protobuf.Timestamp"
topics (2.conclave.v1.Topic
\vparticipant\x07 (	
\x07subject\b (	
search	 (	
	page_size
 (\r

page_token\v (	
omit_document_updates\f (\b"i
ListEventsResponse(
events (\v2.conclave.v1.ListedEvent
next_page_token (	
\brevision ("¿
\vListedEvent
\brevision ((
time (\v2.google.protobuf.Timestamp
\vparticipant (	
commit_revision (.
\x07message
 (\v2\x1B.conclave.v1.MessageSummaryH\0=
document_update\v (\v2".conclave.v1.DocumentUpdateSummaryH\06
document_change\f (\v2\x1B.conclave.v1.DocumentChangeH\0.
\vqueue_write\r (\v2.conclave.v1.QueueWriteH\07
\fentry_change (\v2.conclave.v1.EntryChangeSummaryH\0.
\vfile_change (\v2.conclave.v1.FileChangeH\0B
kind"+
\x07Excerpt\f
head (\f

size_bytes ("B
MessageSummary\f
type (	"
body (\v2.conclave.v1.Excerpt"=
DocumentUpdateSummary
\bdocument (	

size_bytes ("²
EntryChangeSummary+
kind (2.conclave.v1.EntryChange.Kind\v
key (	#
value (\v2.conclave.v1.Excerpt,
previous_value (\v2.conclave.v1.Excerpt
\x07created (\b"¾

QueueWrite*
kind (2.conclave.v1.QueueWrite.Kind\r
queue (	

item_count (

first_item (
\x07attempt (\r

size_bytes ("§
Kind
KIND_UNSPECIFIED\0\r
	KIND_SENT

KIND_ACKED
\vKIND_NACKED
\rKIND_REJECTED
\rKIND_RELEASED
KIND_CANCELLED

KIND_MOVED\x07
\vKIND_PURGED\b"
CountEventsRequest
parent (	'
step (\v2.google.protobuf.Duration

step_count (\r"
topics (2.conclave.v1.Topic"á
CountEventsResponse(
series (\v2.conclave.v1.EventSeries.

start_time (\v2.google.protobuf.Timestamp-
	read_time (\v2.google.protobuf.Timestamp/
\vcreate_time (\v2.google.protobuf.Timestamp
\brevision ("Å
\vEventSeries!
topic (2.conclave.v1.Topic
counts (\r
failure_counts (\r3
kept_after_time (\v2.google.protobuf.Timestamp6
counted_after_time (\v2.google.protobuf.Timestamp"§
ListPastEntriesRequest
parent (	
\vat_revision (
prefix (	\v
key (	
	page_size (\r

page_token (	
	keys_only\x07 (\b
	start_key\b (	"
ListPastEntriesResponse#
\x07entries (\v2.conclave.v1.Entry
next_page_token (	
\brevision (
\funknown_keys (	"h
\x1BDescribePastDocumentRequest\f
name (	
\vat_revision (

page_bytes (\r

page_token (	"
DescribePastDocumentResponse\f
json (	-
\x07version (\v2.conclave.v1.DocumentVersion
\brevision (
next_page_token (	2×
HistoryService|

ListEvents.conclave.v1.ListEventsRequest.conclave.v1.ListEventsResponse"-Êê\x1B\b\b (âê\x1BGET /v1/[rooms/{room}]/events
\vCountEvents.conclave.v1.CountEventsRequest .conclave.v1.CountEventsResponse"3Êê\x1B\b\b (âê\x1B#GET /v1/[rooms/{room}]/events:count
ListPastEntries#.conclave.v1.ListPastEntriesRequest$.conclave.v1.ListPastEntriesResponse"1Êê\x1B\b\b (âê\x1B!GET /v1/[rooms/{room}]/state:past¬
DescribePastDocument(.conclave.v1.DescribePastDocumentRequest).conclave.v1.DescribePastDocumentResponse"?Êê\x1B\b\b\f (âê\x1B/GET /v1/[rooms/{room}/documents/{path...}]:pastB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[w0,k,p0,b,I,X,S,R]);var Aa=g(pp,0);var lp=m(btoa(`
conclave/v1/image_service.proto\vconclave.v1"¦
ContainerImage

id (	\f
tags (	

size_bytes (7
labels (\v2'.conclave.v1.ContainerImage.LabelsEntry-
\vLabelsEntry\v
key (	\r
value (	:8"¤
\bImageJob\f
name (	

id (	(
kind (2.conclave.v1.ImageJob.Kind\v
tag (	\f
done (\b\r
error (	
\x07creator\x07 (	/
\vcreate_time\b (\v2.google.protobuf.Timestamp"h
Kind
KIND_UNSPECIFIED\0\r
	KIND_PULL

KIND_BUILD\r
	KIND_SAVE\r
	KIND_LOAD\r
	KIND_PUSH"J
ListImagesRequest
parent (	
	page_size (\r

page_token (	"Z
ListImagesResponse+
images (\v2\x1B.conclave.v1.ContainerImage
next_page_token (	"M
DeleteImageRequest
parent (	\r
image (	

request_id (	BÐê\x1B"
DeleteImageResponse"Å
StartImageJobRequest
parent (	(
kind (2.conclave.v1.ImageJob.Kind\v
tag (	\f
path (	

dockerfile (	*
logins (\v2.conclave.v1.RegistryLogin

request_id\x07 (	BÐê\x1B";
StartImageJobResponse"
job (\v2.conclave.v1.ImageJob"D
GetImageJobRequest\f
name (	

log_offset (\f
wait (\b"_
GetImageJobResponse"
job (\v2.conclave.v1.ImageJob\v
log (	
next_log_offset ("M
ListImageJobsRequest
parent (	
	page_size (\r

page_token (	"U
ListImageJobsResponse#
jobs (\v2.conclave.v1.ImageJob
next_page_token (	"?
DeleteImageJobRequest\f
name (	

request_id (	BÐê\x1B"
DeleteImageJobResponse2ë
\fImageService~

ListImages.conclave.v1.ListImagesRequest.conclave.v1.ListImagesResponse"/Êê\x1B
\b (@âê\x1BGET /v1/[rooms/{room}]/images
\vDeleteImage.conclave.v1.DeleteImageRequest .conclave.v1.DeleteImageResponse";Êê\x1B\b (08@âê\x1B%POST /v1/[rooms/{room}]/images:delete
\rStartImageJob!.conclave.v1.StartImageJobRequest".conclave.v1.StartImageJobResponse"8Êê\x1B\b (08@âê\x1B"POST /v1/[rooms/{room}]/image-jobs
\vGetImageJob.conclave.v1.GetImageJobRequest .conclave.v1.GetImageJobResponse"9Êê\x1B
\b (@âê\x1B'GET /v1/[rooms/{room}/image-jobs/{job}]
\rListImageJobs!.conclave.v1.ListImageJobsRequest".conclave.v1.ListImageJobsResponse"3Êê\x1B
\b (@âê\x1B!GET /v1/[rooms/{room}]/image-jobs
DeleteImageJob".conclave.v1.DeleteImageJobRequest#.conclave.v1.DeleteImageJobResponse"@Êê\x1B\b (08@âê\x1B*DELETE /v1/[rooms/{room}/image-jobs/{job}]B%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[po,b,R]);var Na=g(lp,0);var mp=m(btoa(`
*conclave/v1/incoming_webhook_service.proto\vconclave.v1"Ô
IncomingWebhook\f
name (	\v
uid (	
\broom_uid (	/
\vcreate_time (\v2.google.protobuf.Timestamp6
\bsettings (\v2$.conclave.v1.IncomingWebhookSettings\f
path (	\f
etag\x07 (	
\x07creator\b (	"¥
IncomingWebhookSettings\r
queue (	;
sender (2+.conclave.v1.IncomingWebhookSettings.Sender
paused (\bJ
\vannotations (\v25.conclave.v1.IncomingWebhookSettings.AnnotationsEntry2
AnnotationsEntry\v
key (	\r
value (	:8"­
Sender
SENDER_UNSPECIFIED\0
SENDER_STANDARD
\rSENDER_GITHUB
\rSENDER_STRIPE
\fSENDER_SLACK
\rSENDER_BEARER
\vSENDER_META
SENDER_MICROSOFT_GRAPH\x07"
CreateIncomingWebhookRequest\f
name (	6
\bsettings (\v2$.conclave.v1.IncomingWebhookSettings
secret (	

request_id (	BÐê\x1B"g
CreateIncomingWebhookResponse6
incoming_webhook (\v2.conclave.v1.IncomingWebhook
secret (	")
GetIncomingWebhookRequest\f
name (	"T
GetIncomingWebhookResponse6
incoming_webhook (\v2.conclave.v1.IncomingWebhook"T
\x1BListIncomingWebhooksRequest
parent (	
	page_size (\r

page_token (	"p
ListIncomingWebhooksResponse7
incoming_webhooks (\v2.conclave.v1.IncomingWebhook
next_page_token (	"Í
UpdateIncomingWebhookRequest\f
name (	6
\bsettings (\v2$.conclave.v1.IncomingWebhookSettings/
\vupdate_mask (\v2.google.protobuf.FieldMask
secret (	\f
etag (	

request_id (	BÐê\x1B"W
UpdateIncomingWebhookResponse6
incoming_webhook (\v2.conclave.v1.IncomingWebhook"T
DeleteIncomingWebhookRequest\f
name (	\f
etag (	

request_id (	BÐê\x1B"
DeleteIncomingWebhookResponse"
WebhookArrival\f
name (	0
\freceive_time (\v2.google.protobuf.Timestamp
status (\r\r
error (	
\bverified (\b
	duplicate (\b
\bevent_id\x07 (	

size_bytes\b (
\fcontent_type	 (	9
\x07headers
 (\v2(.conclave.v1.WebhookArrival.HeadersEntry\r
queue\v (	
\x07address\f (	/
\vreplay_time\r (\v2.google.protobuf.Timestamp.
\fHeadersEntry\v
key (	\r
value (	:8"S
ListWebhookArrivalsRequest
parent (	
	page_size (\r

page_token (	"e
\x1BListWebhookArrivalsResponse-
\barrivals (\v2\x1B.conclave.v1.WebhookArrival
next_page_token (	"8
GetWebhookArrivalRequest\f
name (	
offset ("W
GetWebhookArrivalResponse,
\x07arrival (\v2\x1B.conclave.v1.WebhookArrival\f
body (\f"E
\x1BReplayWebhookArrivalRequest\f
name (	

request_id (	BÐê\x1B"L
ReplayWebhookArrivalResponse,
\x07arrival (\v2\x1B.conclave.v1.WebhookArrival2Ü\v
IncomingWebhookService¶
CreateIncomingWebhook).conclave.v1.CreateIncomingWebhookRequest*.conclave.v1.CreateIncomingWebhookResponse"FÊê\x1B\f\b (08âê\x1B2POST /v1/[rooms/{room}/incomingWebhooks/{webhook}]¨
GetIncomingWebhook&.conclave.v1.GetIncomingWebhookRequest'.conclave.v1.GetIncomingWebhookResponse"AÊê\x1B\b\b (âê\x1B1GET /v1/[rooms/{room}/incomingWebhooks/{webhook}]¤
ListIncomingWebhooks(.conclave.v1.ListIncomingWebhooksRequest).conclave.v1.ListIncomingWebhooksResponse"7Êê\x1B\b\b (âê\x1B'GET /v1/[rooms/{room}]/incomingWebhooks·
UpdateIncomingWebhook).conclave.v1.UpdateIncomingWebhookRequest*.conclave.v1.UpdateIncomingWebhookResponse"GÊê\x1B\f\b (08âê\x1B3PATCH /v1/[rooms/{room}/incomingWebhooks/{webhook}]¸
DeleteIncomingWebhook).conclave.v1.DeleteIncomingWebhookRequest*.conclave.v1.DeleteIncomingWebhookResponse"HÊê\x1B\f\b (08âê\x1B4DELETE /v1/[rooms/{room}/incomingWebhooks/{webhook}]´
ListWebhookArrivals'.conclave.v1.ListWebhookArrivalsRequest(.conclave.v1.ListWebhookArrivalsResponse"JÊê\x1B\b\b (âê\x1B:GET /v1/[rooms/{room}/incomingWebhooks/{webhook}]/arrivals¸
GetWebhookArrival%.conclave.v1.GetWebhookArrivalRequest&.conclave.v1.GetWebhookArrivalResponse"TÊê\x1B\b\b (âê\x1BDGET /v1/[rooms/{room}/incomingWebhooks/{webhook}/arrivals/{arrival}]Ï
ReplayWebhookArrival(.conclave.v1.ReplayWebhookArrivalRequest).conclave.v1.ReplayWebhookArrivalResponse"bÊê\x1B\b (08@âê\x1BLPOST /v1/[rooms/{room}/incomingWebhooks/{webhook}/arrivals/{arrival}]:replayB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[b,C,R]);var dp=(i=>(i[i.UNSPECIFIED=0]="UNSPECIFIED",i[i.STANDARD=1]="STANDARD",i[i.GITHUB=2]="GITHUB",i[i.STRIPE=3]="STRIPE",i[i.SLACK=4]="SLACK",i[i.BEARER=5]="BEARER",i[i.META=6]="META",i[i.MICROSOFT_GRAPH=7]="MICROSOFT_GRAPH",i))(dp||{});var Pa=g(mp,0);var vp=m(btoa(`
!conclave/v1/mailbox_service.proto\vconclave.v1"Ñ
\x07Mailbox\f
name (	
\x07address (	\f
room (	
\broom_uid (	\r
queue (	
public (\b:
\vannotations\x07 (\v2%.conclave.v1.Mailbox.AnnotationsEntry/
\vcreate_time\b (\v2.google.protobuf.Timestamp\f
etag	 (	
\x07creator
 (	
paused\v (\b
save_attachments\f (\b2
AnnotationsEntry\v
key (	\r
value (	:8"Á
\bSentMail

id (	
\x07mail_id (	
	recipient (	

message_id (	
\vparticipant (	
\x07relayed (\b\f
code\x07 (\r
reason\b (	-
	send_time	 (\v2.google.protobuf.Timestamp"
CreateMailboxRequest
parent (	
\x07address (	\r
queue (	
public (\bG
\vannotations (\v22.conclave.v1.CreateMailboxRequest.AnnotationsEntry

request_id (	BÐê\x1B
save_attachments\x07 (\b2
AnnotationsEntry\v
key (	\r
value (	:8">
CreateMailboxResponse%
\x07mailbox (\v2.conclave.v1.Mailbox"!
GetMailboxRequest\f
name (	";
GetMailboxResponse%
\x07mailbox (\v2.conclave.v1.Mailbox"M
ListMailboxesRequest
parent (	
	page_size (\r

page_token (	"Y
ListMailboxesResponse'
	mailboxes (\v2.conclave.v1.Mailbox
next_page_token (	"°
UpdateMailboxRequest\f
name (	
\bnew_room (	H\0
queue (	H
public (\bHG
\vannotations (\v22.conclave.v1.UpdateMailboxRequest.AnnotationsEntry/
\vupdate_mask (\v2.google.protobuf.FieldMask\f
etag\x07 (	

request_id\b (	BÐê\x1B
paused	 (\bH
save_attachments
 (\bH2
AnnotationsEntry\v
key (	\r
value (	:8B\v
	_new_roomB\b
_queueB	
\x07_publicB	
\x07_pausedB
_save_attachments">
UpdateMailboxResponse%
\x07mailbox (\v2.conclave.v1.Mailbox"L
DeleteMailboxRequest\f
name (	\f
etag (	

request_id (	BÐê\x1B"
DeleteMailboxResponse"
SendMailRequest\f
name (	

recipients (	
\x07subject (	\f
text (	
\vin_reply_to (	\v
raw (\f

request_id\x07 (	BÐê\x1B"#
SendMailResponse
\x07mail_id (	"X
ListSentMailRequest
parent (	
	page_size (\r

page_token (	

id (	"T
ListSentMailResponse#
sent (\v2.conclave.v1.SentMail
next_page_token (	2\b
MailboxService
\rCreateMailbox!.conclave.v1.CreateMailboxRequest".conclave.v1.CreateMailboxResponse"5Êê\x1B\f\b (08âê\x1B!POST /v1/[rooms/{room}]/mailboxes

GetMailbox.conclave.v1.GetMailboxRequest.conclave.v1.GetMailboxResponse":Êê\x1B\b\b (âê\x1B*GET /v1/[rooms/{room}/mailboxes/{mailbox}]
\rListMailboxes!.conclave.v1.ListMailboxesRequest".conclave.v1.ListMailboxesResponse"0Êê\x1B\b\b (âê\x1B GET /v1/[rooms/{room}]/mailboxes
\rUpdateMailbox!.conclave.v1.UpdateMailboxRequest".conclave.v1.UpdateMailboxResponse"@Êê\x1B\f\b (08âê\x1B,PATCH /v1/[rooms/{room}/mailboxes/{mailbox}]
\rDeleteMailbox!.conclave.v1.DeleteMailboxRequest".conclave.v1.DeleteMailboxResponse"AÊê\x1B\f\b (08âê\x1B-DELETE /v1/[rooms/{room}/mailboxes/{mailbox}]
\bSendMail.conclave.v1.SendMailRequest.conclave.v1.SendMailResponse"FÊê\x1B\b (08\0@âê\x1B0POST /v1/[rooms/{room}/mailboxes/{mailbox}]:send
\fListSentMail .conclave.v1.ListSentMailRequest!.conclave.v1.ListSentMailResponse"?Êê\x1B\b\b (âê\x1B/GET /v1/[rooms/{room}/mailboxes/{mailbox}]/sentB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[b,C,R]);var Oa=g(vp,0);var lo=m(btoa(`
!conclave/v1/measure_service.proto\vconclave.v1"é
\bRoomSize\f
name (	\v
uid (	
\fstored_bytes (
\vstate_bytes (
\vqueue_bytes (
\rmessage_bytes (
document_bytes\x07 (

file_bytes\b (
\vtable_bytes	 (
\fsecret_bytes
 (
\fstream_bytes\v ("9
MeasureRoomsRequest
parent (	

page_token (	"U
MeasureRoomsResponse$
rooms (\v2.conclave.v1.RoomSize
next_page_token (	2s
MeasureServicea
\fMeasureRooms .conclave.v1.MeasureRoomsRequest!.conclave.v1.MeasureRoomsResponse"\fÊê\x1B\b\b  (B%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[b]);var wa=g(lo,0);var Ua=m(btoa(`
 conclave/v1/memory_service.proto\vconclave.v1"
Memory\f
name (	

size_bytes (/
\vcreate_time (\v2.google.protobuf.Timestamp,
\bdatasets (\v2.conclave.v1.MemoryDataset\f
etag (	"J
\rMemoryDataset
\x07dataset (	
\frecord_count (

properties (	"[

MemoryLink
source_entity_id (	
target_entity_id (	
relationship_type (	"¾
\fMemorySource
source (	\f
text (	\r
image (\f9
\bmetadata (\v2'.conclave.v1.MemorySource.MetadataEntry
\x07replace (\b,
\bmentions (\v2.conclave.v1.MemoryMention&
facts\x07 (\v2.conclave.v1.MemoryFact.

valid_time\b (\v2.google.protobuf.Timestamp/
\rMetadataEntry\v
key (	\r
value (	:8"C
\rMemoryMention\f
name (	
\ventity_type (	
\x07context (	"o

MemoryFact
source (	
target (	
relationship_type (	
\vdescription (	
	exclusive (\b"é
\fMemoryFilter
\x07sources (	9
\bmetadata (\v2'.conclave.v1.MemoryFilter.MetadataEntry.

start_time (\v2.google.protobuf.Timestamp,
\bend_time (\v2.google.protobuf.Timestamp/
\rMetadataEntry\v
key (	\r
value (	:8"\`
\vMemoryMatch
	entity_id (	\r
score (
\ventity_json (	
relationships_json (	"B
MemoryEmbedding
	entity_id (	\f
text (	
vector ("f
CreateMemoryRequest\f
name (	
\x07replace (\b
allow_existing (\b

request_id (	BÐê\x1B"
CreateMemoryResponse" 
GetMemoryRequest\f
name (	"8
GetMemoryResponse#
memory (\v2.conclave.v1.Memory"\\
ListMemoriesRequest
parent (	
prefix (	
	page_size (\r

page_token (	"V
ListMemoriesResponse%
\bmemories (\v2.conclave.v1.Memory
next_page_token (	"w
DeleteMemoryRequest\f
name (	
\rallow_missing (\b

request_id (	BÐê\x1B\r
purge
 (\b
etag\v (	BÐê\x1B"(
DeleteMemoryResponse
\btrash_id
 (	"|
UpsertMemoryRecordsRequest\f
name (	
\x07dataset (	
\frecords_json (	
\x07replace (\b

request_id (	BÐê\x1B"3
\x1BUpsertMemoryRecordsResponse
\frecord_count ("\`
ListMemoryRecordsRequest\f
name (	
\x07dataset (	
	page_size (\r

page_token (	"J
ListMemoryRecordsResponse
\frecords_json (	
next_page_token (	"
DeleteMemoryRecordsRequest\f
name (	

entity_ids (	.
\rrelationships (\v2.conclave.v1.MemoryLink
\bdatasets (	

request_id (	BÐê\x1B"e
\x1BDeleteMemoryRecordsResponse
\fentity_count (
relationship_count (
\frecord_count ("½
IngestMemoryRequest\f
name (	*
\x07sources (\v2.conclave.v1.MemorySource\r
files (	\r
table (	
\rtable_columns (	
\vtable_limit (H\0
\ftable_filter\x07 (	
\x07extract\b (\b\r
model	 (	
\vtemperature
 (H

request_id\v (	BÐê\x1B
\vexact_files\f (\bB
\f_table_limitB
\f_temperature"
IngestMemoryResponse

entity_ids (	
\fentity_count (
relationship_count (
\fsource_count (\r
model (	J
\rskipped_files (\v23.conclave.v1.IngestMemoryResponse.SkippedFilesEntry3
SkippedFilesEntry\v
key (	\r
value (	:8"J
ExtractMemoryTextRequest\f
name (	\r
spool (	
	file_name (	")
ExtractMemoryTextResponse\f
text (	"_
ListMemorySourcesRequest\f
name (	
prefix (	
	page_size (\r

page_token (	"E
ListMemorySourcesResponse
\x07sources (	
next_page_token (	"l
DeleteMemorySourcesRequest\f
name (	
\x07sources (	

request_id (	BÐê\x1B
\rexact_sources (	"O
\x1BDeleteMemorySourcesResponse
\fentity_count (
relationship_count ("§
RecallMemoryRequest\f
name (	\r
query (	\r
limit (\r
omit_relationships (\b
vector (\r
model (	)
filter\x07 (\v2.conclave.v1.MemoryFilter"b
RecallMemoryResponse)
\x07matches (\v2.conclave.v1.MemoryMatch\r
model (	
\bfiltered (\b"N
QueryMemoryRequest\f
name (	
	statement (	
parameters_json (	"9
QueryMemoryResponse
\x07columns (	
	rows_json (	"?
OptimizeMemoryRequest\f
name (	

request_id (	BÐê\x1B"G
OptimizeMemoryResponse
\rremoved_bytes (
embedded_count (";
ListMissingEmbeddingsRequest\f
name (	\r
model (	"Q
ListMissingEmbeddingsResponse0

embeddings (\v2.conclave.v1.MemoryEmbedding"
PutMemoryEmbeddingsRequest\f
name (	\r
model (	0

embeddings (\v2.conclave.v1.MemoryEmbedding

request_id (	BÐê\x1B"5
\x1BPutMemoryEmbeddingsResponse
embedded_count (2 
\rMemoryService
\fCreateMemory .conclave.v1.CreateMemoryRequest!.conclave.v1.CreateMemoryResponse"AÊê\x1B\b (08\0@âê\x1B+PUT /v1/[rooms/{room}/memories/{memory...}]
	GetMemory.conclave.v1.GetMemoryRequest.conclave.v1.GetMemoryResponse"=Êê\x1B
\b (@âê\x1B+GET /v1/[rooms/{room}/memories/{memory...}]
\fListMemories .conclave.v1.ListMemoriesRequest!.conclave.v1.ListMemoriesResponse"1Êê\x1B
\b (@âê\x1BGET /v1/[rooms/{room}]/memories
\fDeleteMemory .conclave.v1.DeleteMemoryRequest!.conclave.v1.DeleteMemoryResponse"DÊê\x1B\b (08\0@âê\x1B.DELETE /v1/[rooms/{room}/memories/{memory...}]³
UpsertMemoryRecords'.conclave.v1.UpsertMemoryRecordsRequest(.conclave.v1.UpsertMemoryRecordsResponse"IÊê\x1B\b (08\0@âê\x1B3POST /v1/[rooms/{room}/memories/{memory...}]:upsert®
ListMemoryRecords%.conclave.v1.ListMemoryRecordsRequest&.conclave.v1.ListMemoryRecordsResponse"JÊê\x1B
\b (@âê\x1B8POST /v1/[rooms/{room}/memories/{memory...}]:listRecordsº
DeleteMemoryRecords'.conclave.v1.DeleteMemoryRecordsRequest(.conclave.v1.DeleteMemoryRecordsResponse"PÊê\x1B\b (08\0@âê\x1B:POST /v1/[rooms/{room}/memories/{memory...}]:deleteRecords
\fIngestMemory .conclave.v1.IngestMemoryRequest!.conclave.v1.IngestMemoryResponse"IÊê\x1B\b (08\0@âê\x1B3POST /v1/[rooms/{room}/memories/{memory...}]:ingest®
ExtractMemoryText%.conclave.v1.ExtractMemoryTextRequest&.conclave.v1.ExtractMemoryTextResponse"JÊê\x1B
\b (@âê\x1B8POST /v1/[rooms/{room}/memories/{memory...}]:extractText®
ListMemorySources%.conclave.v1.ListMemorySourcesRequest&.conclave.v1.ListMemorySourcesResponse"JÊê\x1B
\b (@âê\x1B8POST /v1/[rooms/{room}/memories/{memory...}]:listSourcesº
DeleteMemorySources'.conclave.v1.DeleteMemorySourcesRequest(.conclave.v1.DeleteMemorySourcesResponse"PÊê\x1B\b (08\0@âê\x1B:POST /v1/[rooms/{room}/memories/{memory...}]:deleteSources
\fRecallMemory .conclave.v1.RecallMemoryRequest!.conclave.v1.RecallMemoryResponse"EÊê\x1B
\b (@âê\x1B3POST /v1/[rooms/{room}/memories/{memory...}]:recall
\vQueryMemory.conclave.v1.QueryMemoryRequest .conclave.v1.QueryMemoryResponse"DÊê\x1B
\b (@âê\x1B2POST /v1/[rooms/{room}/memories/{memory...}]:query¦
OptimizeMemory".conclave.v1.OptimizeMemoryRequest#.conclave.v1.OptimizeMemoryResponse"KÊê\x1B\b (08\0@âê\x1B5POST /v1/[rooms/{room}/memories/{memory...}]:optimizeÄ
ListMissingEmbeddings).conclave.v1.ListMissingEmbeddingsRequest*.conclave.v1.ListMissingEmbeddingsResponse"TÊê\x1B
\b (@âê\x1BBPOST /v1/[rooms/{room}/memories/{memory...}]:listMissingEmbeddingsº
PutMemoryEmbeddings'.conclave.v1.PutMemoryEmbeddingsRequest(.conclave.v1.PutMemoryEmbeddingsResponse"PÊê\x1B\b (08\0@âê\x1B:POST /v1/[rooms/{room}/memories/{memory...}]:putEmbeddingsB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[b,R]);var uy=v(Ua,24);var Fa=g(Ua,0);var bp=m(btoa(`
conclave/v1/model_service.proto\vconclave.v1"À

ModelUsage\v
day (	\r
model (	
\rrequest_count (
incomplete_count (
\finput_tokens (\x1B
cached_input_tokens (
\routput_tokens\x07 (
estimated_count\b (1
units	 (\v2".conclave.v1.ModelUsage.UnitsEntry\f
room
 (	
\vparticipant\v (	,

UnitsEntry\v
key (	\r
value (:8"p
ListModelUsageRequest
parent (	
period (	
	page_size (\r

page_token (	
\bgroup_by (	"Z
ListModelUsageResponse'
usages (\v2.conclave.v1.ModelUsage
next_page_token (	2£
\fModelService
ListModelUsage".conclave.v1.ListModelUsageRequest#.conclave.v1.ListModelUsageResponse"7Êê\x1B\b\b" (âê\x1B'GET /v1/[projects/{project}]/modelUsageB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[b]);var Ba=g(bp,0);var mo=m(btoa(`
 conclave/v1/outbox_service.proto\vconclave.v1"ö
\vOutboxEvent

id (	\f
type (	(
time (\v2.google.protobuf.Timestamp
\x07project (	\f
room (	
\broom_uid (	
\vparticipant\x07 (	0
data\b (\v2".conclave.v1.OutboxEvent.DataEntry+
	DataEntry\v
key (	\r
value (	:8"
ReceiveOutboxEventsRequest
parent (	
handled_through (	'
wait (\v2.google.protobuf.Duration(
lease (\v2.google.protobuf.Duration"G
\x1BReceiveOutboxEventsResponse(
events (\v2.conclave.v1.OutboxEvent2
\rOutboxServicez
ReceiveOutboxEvents'.conclave.v1.ReceiveOutboxEventsRequest(.conclave.v1.ReceiveOutboxEventsResponse"Êê\x1B\f\b  (08\0B%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[b,S,R]);var Wa=g(mo,0);var vo=m(btoa(`
%conclave/v1/participant_service.proto\vconclave.v1"
AttachParticipantRequest
parent (	
\vparticipant (	\f
role (	I

attributes (\v25.conclave.v1.AttachParticipantRequest.AttributesEntry(
lease (\v2.google.protobuf.Duration\v
uid (	
\x07replace\x07 (\b1
AttributesEntry\v
key (	\r
value (	:8"t
AttachParticipantResponse-
\vparticipant (\v2.conclave.v1.Participant(
lease (\v2.google.protobuf.Duration"5
DetachParticipantRequest\f
name (	\v
uid (	"\x1B
DetachParticipantResponse"P
ListParticipantsRequest
parent (	
	page_size (\r

page_token (	"c
ListParticipantsResponse.
\fparticipants (\v2.conclave.v1.Participant
next_page_token (	"*
WatchParticipantsRequest
parent (	"©
WatchParticipantsResponse
\brevision (.
\vevent_batch\f (\v2.conclave.v1.EventBatchH\0
gap\r (\v2.conclave.v1.GapH\0!
live (\v2.conclave.v1.LiveH\0B
body2
ParticipantService
AttachParticipant%.conclave.v1.AttachParticipantRequest&.conclave.v1.AttachParticipantResponse"6Êê\x1B
\b(08\0âê\x1B$POST /v1/[rooms/{room}]/participantsª
DetachParticipant%.conclave.v1.DetachParticipantRequest&.conclave.v1.DetachParticipantResponse"FÊê\x1B
\b(08\0âê\x1B4DELETE /v1/[rooms/{room}/participants/{participant}]
ListParticipants$.conclave.v1.ListParticipantsRequest%.conclave.v1.ListParticipantsResponse"1Êê\x1B\b\v(âê\x1B#GET /v1/[rooms/{room}]/participants
WatchParticipants%.conclave.v1.WatchParticipantsRequest&.conclave.v1.WatchParticipantsResponse"9Êê\x1B\b\b\v(âê\x1B)GET /v1/[rooms/{room}]/participants:watch0B%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[k,b,uu,I,S]);var ja=g(vo,0);var gp=m(btoa(`
conclave/v1/pool_service.proto\vconclave.v1"
ConsumePoolRequest\f
name (	\r
rooms (	
\bconsumer (	
window (\r(
lease (\v2.google.protobuf.Duration
	held_only (\b"Y
ConsumePoolResponse-

deliveries (\v2.conclave.v1.PoolDelivery
\vunreachable (	"h
\fPoolDelivery\f
room (	
\broom_uid (	
\x07room_id (	'
\bdelivery (\v2.conclave.v1.Delivery"M
GetPoolRequest\f
name (	\r
rooms (	
return_partial_success (\b"
GetPoolResponse'
total (\v2.conclave.v1.PoolBacklog

room_count ('
rooms (\v2.conclave.v1.PoolBacklog
\vunreachable (	
demand ("
\vPoolBacklog\f
room (	
\vready_count (
\fleased_count (
\rblocked_count (-

oldest_age (\v2.google.protobuf.Duration"ª
\fPoolSettings\f
name (	
\fmax_attempts (\rH\0*
\x07backoff (\v2.google.protobuf.Duration.
\vmax_backoff (\v2.google.protobuf.Duration
\vconcurrency (\rH
	per_group (\rH

per_second\x07 (\rH\f
etag\b (	B
\r_max_attemptsB
\f_concurrencyB\f

_per_groupB\r
\v_per_second"
ConfigurePoolRequest\f
name (	+
\bsettings (\v2.conclave.v1.PoolSettings/
\vupdate_mask (\v2.google.protobuf.FieldMask\f
etag (	"D
ConfigurePoolResponse+
\bsettings (\v2.conclave.v1.PoolSettings"&
GetPoolSettingsRequest\f
name (	"F
GetPoolSettingsResponse+
\bsettings (\v2.conclave.v1.PoolSettings"
ListPoolSettingsRequest"G
ListPoolSettingsResponse+
\bsettings (\v2.conclave.v1.PoolSettings"7
DeletePoolSettingsRequest\f
name (	\f
etag (	"
DeletePoolSettingsResponse2Ë
\vPoolService
\vConsumePool.conclave.v1.ConsumePoolRequest .conclave.v1.ConsumePoolResponse"5Êê\x1B\b\r\x07 (08\0âê\x1BGET /v1/[pools/{queue}]:consume0m
\x07GetPool\x1B.conclave.v1.GetPoolRequest.conclave.v1.GetPoolResponse"'Êê\x1B\b\b\f\b (âê\x1BGET /v1/[pools/{queue}]
\rConfigurePool!.conclave.v1.ConfigurePoolRequest".conclave.v1.ConfigurePoolResponse"6Êê\x1B\f\b	 (08âê\x1B"PATCH /v1/[pools/{queue}]/settings
GetPoolSettings#.conclave.v1.GetPoolSettingsRequest$.conclave.v1.GetPoolSettingsResponse"0Êê\x1B\b\b	 (âê\x1B GET /v1/[pools/{queue}]/settings~
ListPoolSettings$.conclave.v1.ListPoolSettingsRequest%.conclave.v1.ListPoolSettingsResponse"Êê\x1B\b\b	 (âê\x1B\rGET /v1/pools
DeletePoolSettings&.conclave.v1.DeletePoolSettingsRequest'.conclave.v1.DeletePoolSettingsResponse"7Êê\x1B\f\b	 (08âê\x1B#DELETE /v1/[pools/{queue}]/settingsB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[b,O,S,C]);var Ka=g(gp,0);var T0=m(btoa(`
conclave/v1/project.proto\vconclave.v1"
\x07Project\f
name (	\f
uuid (	
\bdeleting (\b
	restoring (\b.
\bsettings (\v2.conclave.v1.ProjectSettings\f
etag (	"
ProjectSettings
locked (\b/
\ftrash_period (\v2.google.protobuf.Duration
trash_max_bytes (H\0B
_trash_max_bytes"»
DeletedProject\f
name (	

id (	0
state (2!.conclave.v1.DeletedProject.State/
\vdelete_time (\v2.google.protobuf.Timestamp/
\vexpire_time (\v2.google.protobuf.Timestamp
\x07deleter (	"j
State
STATE_UNSPECIFIED\0
STATE_DELETING

STATE_KEPT
STATE_RESTORING
\rSTATE_PURGING"¸
ApiKey\f
name (	
\fdisplay_name (	)
format (2.conclave.v1.ApiKeyFormat
\boperator (\b/
\vcreate_time (\v2.google.protobuf.Timestamp,
\bend_time (\v2.google.protobuf.Timestamp\r
ended\x07 (\b
scopes\b (	\f
room	 (	1
\rlast_use_time
 (\v2.google.protobuf.Timestamp
makers\v (	"Ý
IdentityProvider\f
name (	
issuer (	
\baudience (	
\bjwks_uri (	
participant_claim (	
participant_prefix (	(
rules\x07 (\v2.conclave.v1.IdentityRule
audience_claim\b (	
email_verified_claim	 (	\f
jwks
 (	
	client_id\v (	
\fdisplay_name\f (	
\rsign_in_scope\r (	
\ftoken_origin (	\f
etag (	"
\fIdentityRule/

conditions (\v2\x1B.conclave.v1.ClaimCondition\f
room (	

room_claim (	\f
role (	
scopes (	".
ClaimCondition\r
claim (	\r
value (	"Q
\fRevokedToken
\btoken_id (	/
\vexpire_time (\v2.google.protobuf.Timestamp"·
Caller/

credential (2\x1B.conclave.v1.CredentialKind
\x07project (	
\vparticipant (	\f
role (	\f
room (	
scopes (	/
\vexpire_time\x07 (\v2.google.protobuf.Timestamp
source\b (	
\btoken_id	 (	
\boperator
 (\b
manages_project\v (\b
\fdisplay_name\f (	
excluded_rooms\r (	"i
Made\f
name (	
\vdescription (	/
\vcreate_time (\v2.google.protobuf.Timestamp\r
ended (\b*
\fApiKeyFormat
API_KEY_FORMAT_UNSPECIFIED\0\x1B
API_KEY_FORMAT_CONCLAVE
API_KEY_FORMAT_MESHAGENT\x1B
API_KEY_FORMAT_BUILT_IN*
CredentialKind
\x1BCREDENTIAL_KIND_UNSPECIFIED\0
CREDENTIAL_KIND_TOKEN\x1B
CREDENTIAL_KIND_API_KEY"
CREDENTIAL_KIND_PROVIDER_TOKEN
CREDENTIAL_KIND_ROOM_KEY
CREDENTIAL_KIND_INVITE"
CREDENTIAL_KIND_OPERATOR_TOKEN
CREDENTIAL_KIND_NARROW_KEY\x07B%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[S,R]);var xy=v(T0,4),Ty=v(T0,5),My=v(T0,6);var fp=m(btoa(`
!conclave/v1/project_service.proto\vconclave.v1"
GetCallerRequest"8
GetCallerResponse#
caller (\v2.conclave.v1.Caller"$
CreateProjectRequest\f
name (	"O
CreateProjectResponse%
\x07project (\v2.conclave.v1.Project
\x07existed (\b"
ListProjectsRequest">
ListProjectsResponse&
\bprojects (\v2.conclave.v1.Project"ê
CreateApiKeyRequest
parent (	
\fdisplay_name (	)
format (2.conclave.v1.ApiKeyFormat&
ttl (\v2.google.protobuf.Duration
\boperator (\b

request_id (	BÐê\x1B
scopes\x07 (	\f
room\b (	
\bstand_in	 (\b"I
CreateApiKeyResponse$
\x07api_key (\v2.conclave.v1.ApiKey\v
key (	"$
ListApiKeysRequest
parent (	"V
ListApiKeysResponse%
\bapi_keys (\v2.conclave.v1.ApiKey
last_use_unknown (\b"i
RotateApiKeyRequest\f
name (	*
\x07overlap (\v2.google.protobuf.Duration

request_id (	BÐê\x1B"p
RotateApiKeyResponse$
\x07api_key (\v2.conclave.v1.ApiKey\v
key (	%
\bprevious (\v2.conclave.v1.ApiKey"6
RevokeApiKeyRequest\f
name (	
	keep_made (\b"O
RevokeApiKeyResponse$
\x07api_key (\v2.conclave.v1.ApiKey
	successor (	"
CreateTokenRequest
parent (	
\vparticipant (	\f
room (	\f
role (	
scopes (	&
ttl (\v2.google.protobuf.Duration"g
CreateTokenResponse\r
token (	
\btoken_id (	/
\vexpire_time (\v2.google.protobuf.Timestamp"
RevokeTokenRequest
parent (	\r
token (	
\btoken_id (	/
\vexpire_time (\v2.google.protobuf.Timestamp
	keep_made (\b"A
RevokeTokenResponse*
\x07revoked (\v2.conclave.v1.RevokedToken"7
RestoreTokenRequest
parent (	
\btoken_id (	"'
RestoreTokenResponse
\x07existed (\b"R
RevokeParticipantRequest
parent (	
\vparticipant (	
	keep_made (\b"\x1B
RevokeParticipantResponse"@
RestoreParticipantRequest
parent (	
\vparticipant (	"
RestoreParticipantResponse"O
ListRevocationsRequest
parent (	
	page_size (\r

page_token (	"
ListRevocationsResponse
\fparticipants (	)
tokens (\v2.conclave.v1.RevokedToken*
rooms (\v2\x1B.conclave.v1.RoomRevocation
next_page_token (	"r
PutIdentityProviderRequest\f
name (	8
identity_provider (\v2.conclave.v1.IdentityProvider\f
etag (	"W
\x1BPutIdentityProviderResponse8
identity_provider (\v2.conclave.v1.IdentityProvider";
DeleteIdentityProviderRequest\f
name (	\f
etag (	"1
DeleteIdentityProviderResponse
\x07existed (\b".
ListIdentityProvidersRequest
parent (	"Z
ListIdentityProvidersResponse9
identity_providers (\v2.conclave.v1.IdentityProvider"$
DeleteProjectRequest\f
name (	"M
DeleteProjectResponse4
deleted_project (\v2\x1B.conclave.v1.DeletedProject"
ListDeletedProjectsRequest"T
\x1BListDeletedProjectsResponse5
deleted_projects (\v2\x1B.conclave.v1.DeletedProject"D
RestoreProjectRequest\f
name (	

id (	
	with_keys (\b"N
RestoreProjectResponse4
deleted_project (\v2\x1B.conclave.v1.DeletedProject"/
PurgeProjectRequest\f
name (	

id (	"M
PurgeProjectResponse5
deleted_projects (\v2\x1B.conclave.v1.DeletedProject"j
AdvanceDeletedProjectRequest\f
name (	

id (	0
state (2!.conclave.v1.DeletedProject.State"
AdvanceDeletedProjectResponse"!
GetProjectRequest\f
name (	";
GetProjectResponse%
\x07project (\v2.conclave.v1.Project"
UpdateProjectRequest\f
name (	.
\bsettings (\v2.conclave.v1.ProjectSettings/
\vupdate_mask (\v2.google.protobuf.FieldMask\f
etag (	">
UpdateProjectResponse%
\x07project (\v2.conclave.v1.Project"[
RevokeInRoomRequest
parent (	\f
room (	
\vparticipant (	
	keep_made (\b"
RevokeInRoomResponse"I
RestoreInRoomRequest
parent (	\f
room (	
\vparticipant (	"
RestoreInRoomResponse"d
RoomRevocation\f
room (	
\vparticipant (	/
\vrevoke_time (\v2.google.protobuf.Timestamp"W
ListMadeRequest
parent (	\r
maker (	
	page_size (\r

page_token (	"L
ListMadeResponse
made (\v2.conclave.v1.Made
next_page_token (	2°
ProjectServicej
	GetCaller.conclave.v1.GetCallerRequest.conclave.v1.GetCallerResponse"Êê\x1B\b\b	 (âê\x1BGET /v1/caller
\rCreateProject!.conclave.v1.CreateProjectRequest".conclave.v1.CreateProjectResponse"1Êê\x1B\f\b	 (08âê\x1BPOST /v1/[projects/{project}]
\rDeleteProject!.conclave.v1.DeleteProjectRequest".conclave.v1.DeleteProjectResponse"3Êê\x1B\f\b	 (08âê\x1BDELETE /v1/[projects/{project}]
ListDeletedProjects'.conclave.v1.ListDeletedProjectsRequest(.conclave.v1.ListDeletedProjectsResponse"'Êê\x1B\b\b	 (âê\x1BGET /v1/deletedProjects
RestoreProject".conclave.v1.RestoreProjectRequest#.conclave.v1.RestoreProjectResponse"9Êê\x1B\f\b	 (08âê\x1B%POST /v1/[projects/{project}]:restore
\fPurgeProject .conclave.v1.PurgeProjectRequest!.conclave.v1.PurgeProjectResponse"7Êê\x1B\f\b	 (08âê\x1B#POST /v1/[projects/{project}]:purge
AdvanceDeletedProject).conclave.v1.AdvanceDeletedProjectRequest*.conclave.v1.AdvanceDeletedProjectResponse"Êê\x1B\f\b	  (08\0{

GetProject.conclave.v1.GetProjectRequest.conclave.v1.GetProjectResponse",Êê\x1B\b\b	 (âê\x1BGET /v1/[projects/{project}]
\rUpdateProject!.conclave.v1.UpdateProjectRequest".conclave.v1.UpdateProjectResponse"2Êê\x1B\f\b	 (08âê\x1BPATCH /v1/[projects/{project}]u
\fListProjects .conclave.v1.ListProjectsRequest!.conclave.v1.ListProjectsResponse" Êê\x1B\b\b	 (âê\x1BGET /v1/projects
\fCreateApiKey .conclave.v1.CreateApiKeyRequest!.conclave.v1.CreateApiKeyResponse"9Êê\x1B\f\b	 (08âê\x1B%POST /v1/[projects/{project}]/apiKeys
\vListApiKeys.conclave.v1.ListApiKeysRequest .conclave.v1.ListApiKeysResponse"4Êê\x1B\b\b	 (âê\x1B$GET /v1/[projects/{project}]/apiKeys
\fRotateApiKey .conclave.v1.RotateApiKeyRequest!.conclave.v1.RotateApiKeyResponse"FÊê\x1B\f\b	 (08âê\x1B2POST /v1/[projects/{project}/apiKeys/{key}]:rotate
\fRevokeApiKey .conclave.v1.RevokeApiKeyRequest!.conclave.v1.RevokeApiKeyResponse"AÊê\x1B\f\b	 (08âê\x1B-DELETE /v1/[projects/{project}/apiKeys/{key}]
\vCreateToken.conclave.v1.CreateTokenRequest .conclave.v1.CreateTokenResponse"8Êê\x1B\f\b	 (08âê\x1B$POST /v1/[projects/{project}]/tokens
\vRevokeToken.conclave.v1.RevokeTokenRequest .conclave.v1.RevokeTokenResponse"?Êê\x1B\f\b	 (08âê\x1B+POST /v1/[projects/{project}]/tokens:revoke
\fRestoreToken .conclave.v1.RestoreTokenRequest!.conclave.v1.RestoreTokenResponse"@Êê\x1B\f\b	 (08âê\x1B,POST /v1/[projects/{project}]/tokens:restore©
RevokeParticipant%.conclave.v1.RevokeParticipantRequest&.conclave.v1.RevokeParticipantResponse"EÊê\x1B\f\b	 (08âê\x1B1POST /v1/[projects/{project}]/participants:revoke­
RestoreParticipant&.conclave.v1.RestoreParticipantRequest'.conclave.v1.RestoreParticipantResponse"FÊê\x1B\f\b	 (08âê\x1B2POST /v1/[projects/{project}]/participants:restore
\fRevokeInRoom .conclave.v1.RevokeInRoomRequest!.conclave.v1.RevokeInRoomResponse">Êê\x1B\f\b	 (08âê\x1B*POST /v1/[projects/{project}]/rooms:revoke
\rRestoreInRoom!.conclave.v1.RestoreInRoomRequest".conclave.v1.RestoreInRoomResponse"?Êê\x1B\f\b	 (08âê\x1B+POST /v1/[projects/{project}]/rooms:restore
ListRevocations#.conclave.v1.ListRevocationsRequest$.conclave.v1.ListRevocationsResponse"8Êê\x1B\b\b	 (âê\x1B(GET /v1/[projects/{project}]/revocationsz
\bListMade.conclave.v1.ListMadeRequest.conclave.v1.ListMadeResponse"1Êê\x1B\b\b	 (âê\x1B!GET /v1/[projects/{project}]/made·
PutIdentityProvider'.conclave.v1.PutIdentityProviderRequest(.conclave.v1.PutIdentityProviderResponse"MÊê\x1B\f\b	 (08âê\x1B9PUT /v1/[projects/{project}/identityProviders/{provider}]Ã
DeleteIdentityProvider*.conclave.v1.DeleteIdentityProviderRequest+.conclave.v1.DeleteIdentityProviderResponse"PÊê\x1B\f\b	 (08âê\x1B<DELETE /v1/[projects/{project}/identityProviders/{provider}]®
ListIdentityProviders).conclave.v1.ListIdentityProvidersRequest*.conclave.v1.ListIdentityProvidersResponse">Êê\x1B\b\b	 (âê\x1B.GET /v1/[projects/{project}]/identityProvidersB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[b,T0,S,C,R]);var Ha=g(fp,0);var Rp=m(btoa(`
conclave/v1/quota_service.proto\vconclave.v1"©
Quota
\x07subject (	 
requests_per_second (H\0
\vconnections (H
rooms (H
\fstored_bytes (H

containers (H/
\vupdate_time\x07 (\v2.google.protobuf.Timestamp!
model_tokens_per_day\b (H#
model_tokens_per_month	 (H\f
etag
 (	B
_requests_per_secondB
\f_connectionsB\b
_roomsB
\r_stored_bytesB\r
\v_containersB
_model_tokens_per_dayB
_model_tokens_per_month"R
PutQuotaRequest
parent (	!
quota (\v2.conclave.v1.Quota\f
etag (	"5
PutQuotaResponse!
quota (\v2.conclave.v1.Quota"C
DeleteQuotaRequest
parent (	
\x07subject (	\f
etag (	"
DeleteQuotaResponse"#
ListQuotasRequest
parent (	"8
ListQuotasResponse"
quotas (\v2.conclave.v1.Quota2«
\fQuotaService
\bPutQuota.conclave.v1.PutQuotaRequest.conclave.v1.PutQuotaResponse"8Êê\x1B\f\b	 (08âê\x1B$POST /v1/[projects/{project}]/quotas
\vDeleteQuota.conclave.v1.DeleteQuotaRequest .conclave.v1.DeleteQuotaResponse"?Êê\x1B\f\b	 (08âê\x1B+POST /v1/[projects/{project}]/quotas:delete

ListQuotas.conclave.v1.ListQuotasRequest.conclave.v1.ListQuotasResponse"3Êê\x1B\b\b	 (âê\x1B#GET /v1/[projects/{project}]/quotasB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[b,R]);var Va=g(Rp,0);var yp=m(btoa(`
$conclave/v1/room_group_service.proto\vconclave.v1"¾
WatchRoomsRequest
parent (	
	page_size (\r
\vname_prefix (	
\rname_contains (	
\vannotations (	%
order (2.conclave.v1.RoomOrder
return_partial_success\x07 (\b"d
WatchRoomsResponse 
rooms (\v2.conclave.v1.Room
next_page_token (	
\vunreachable (	"9
DeleteRoomsRequest
parent (	
\vname_prefix (	"c
DeleteRoomsResponse
\rdeleted_count (
\x07deleted (	
\flocked_count (
locked (	2
RoomGroupServicew

WatchRooms.conclave.v1.WatchRoomsRequest.conclave.v1.WatchRoomsResponse"&Êê\x1B\v\bª (âê\x1BGET /v1/rooms:watch0}
\vDeleteRooms.conclave.v1.DeleteRoomsRequest .conclave.v1.DeleteRoomsResponse"+Êê\x1B\b (08@âê\x1BPOST /v1/rooms:deleteB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[b,l0]);var Ja=g(yp,0);var hp=m(btoa(`
"conclave/v1/room_key_service.proto\vconclave.v1"
\x07RoomKey\f
name (	
\vparticipant (	\f
role (	
scopes (	
prefix (	/
\vcreate_time (\v2.google.protobuf.Timestamp/
\vexpire_time\x07 (\v2.google.protobuf.Timestamp6
invite_expire_time\b (\v2.google.protobuf.Timestamp
makers	 (	\r
ended
 (\b"@
Invite
prefix (	&
ttl (\v2.google.protobuf.Duration"ð
CreateRoomKeyRequest
parent (	
\vparticipant (	\f
role (	
scopes (	&
ttl (\v2.google.protobuf.Duration
prefix (	\r
short\x07 (\b
\x07replace\b (\b#
invite	 (\v2.conclave.v1.Invite

request_id
 (	BÐê\x1B"D
CreateRoomKeyResponse
\brevision (\f
name (	\v
key (	"O
RedeemInviteRequest
parent (	
invite (	

request_id (	BÐê\x1B"C
RedeemInviteResponse
\brevision (\f
name (	\v
key (	"Q
RevokeRoomKeyRequest\f
name (	

request_id (	BÐê\x1B
	keep_made (\b":
RevokeRoomKeyResponse
\brevision (
\x07existed (\b"L
ListRoomKeysRequest
parent (	
	page_size (\r

page_token (	"j
ListRoomKeysResponse
\brevision ('
	room_keys (\v2.conclave.v1.RoomKey
next_page_token (	2Ã
RoomKeyService
\rCreateRoomKey!.conclave.v1.CreateRoomKeyRequest".conclave.v1.CreateRoomKeyResponse"0Êê\x1B\f\b (08âê\x1BPOST /v1/[rooms/{room}]/keys
\fRedeemInvite .conclave.v1.RedeemInviteRequest!.conclave.v1.RedeemInviteResponse"7Êê\x1B\f\b (08âê\x1B#POST /v1/[rooms/{room}]/keys:redeem
\rRevokeRoomKey!.conclave.v1.RevokeRoomKeyRequest".conclave.v1.RevokeRoomKeyResponse";Êê\x1B\f\b (08âê\x1B'DELETE /v1/[rooms/{room}/keys/{number}]
\fListRoomKeys .conclave.v1.ListRoomKeysRequest!.conclave.v1.ListRoomKeysResponse"+Êê\x1B\b\b (âê\x1B\x1BGET /v1/[rooms/{room}]/keysB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[b,S,R]);var Qa=g(hp,0);var Sp=m(btoa(`
%conclave/v1/room_record_service.proto\vconclave.v1"
ReadRoomRecordsRequest
parent (	
\bsnapshot (	\f
page (\r
	keep_only (\b
\ffind_secrets (\b
\btrash_id
 (	"{
ReadRoomRecordsResponse
\bsnapshot (	+
\x07records (\v2.conclave.v1.ArchiveRecord\f
more (\b
\vhas_secrets (\b"(
FindStagingRoomRequest
parent (	"'
FindStagingRoomResponse\f
room (	"
WriteRoomRecordsRequest
parent (	+
\x07records (\v2.conclave.v1.ArchiveRecord

publish_as (	

request_id (	BÐê\x1B",
WriteRoomRecordsResponse
\brevision (">
ScanProjectRoomsRequest
parent (	
\vonly_locked (\b">
ScanProjectRoomsResponse\r
rooms (	
\vshard_count (\r""
GetRoomLifeRequest\f
name (	"L
GetRoomLifeResponse
\brevision (#
life (\v2.conclave.v1.RoomLife"E
\bRoomLife
number (
	create_ms (
earlier_end_ms ("q
ResumeRoomLifeRequest\f
name (	\v
uid (	#
life (\v2.conclave.v1.RoomLife

request_id (	BÐê\x1B"*
ResumeRoomLifeResponse
\brevision ("(
ForgetRoomLivesRequest
parent (	"'
ForgetRoomLivesResponse\f
more (\b"g
MoveProjectRoomsRequest
parent (	

id (	0
state (2!.conclave.v1.DeletedProject.State"R
MoveProjectRoomsResponse\f
more (\b
\vshard_count (\r
\vneeds_space (\b2ý
RoomRecordServicej
ReadRoomRecords#.conclave.v1.ReadRoomRecordsRequest$.conclave.v1.ReadRoomRecordsResponse"\fÊê\x1B\b\b  (j
FindStagingRoom#.conclave.v1.FindStagingRoomRequest$.conclave.v1.FindStagingRoomResponse"\fÊê\x1B\b\b  (q
WriteRoomRecords$.conclave.v1.WriteRoomRecordsRequest%.conclave.v1.WriteRoomRecordsResponse"Êê\x1B\f\b  (08\0m
ScanProjectRooms$.conclave.v1.ScanProjectRoomsRequest%.conclave.v1.ScanProjectRoomsResponse"\fÊê\x1B\b\b  (^
\vGetRoomLife.conclave.v1.GetRoomLifeRequest .conclave.v1.GetRoomLifeResponse"\fÊê\x1B\b\b  (k
ResumeRoomLife".conclave.v1.ResumeRoomLifeRequest#.conclave.v1.ResumeRoomLifeResponse"Êê\x1B\f\b  (08\0q
MoveProjectRooms$.conclave.v1.MoveProjectRoomsRequest%.conclave.v1.MoveProjectRoomsResponse"Êê\x1B\f\b  (08\0n
ForgetRoomLives#.conclave.v1.ForgetRoomLivesRequest$.conclave.v1.ForgetRoomLivesResponse"Êê\x1B\f\b  (08\0B%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[va,b,T0]);var $a=g(Sp,0);var ye=m(btoa(`
conclave/v1/room_service.proto\vconclave.v1"¦
CreateRoomRequest\f
name (	>
\bmetadata (\v2,.conclave.v1.CreateRoomRequest.MetadataEntryD
\vannotations (\v2/.conclave.v1.CreateRoomRequest.AnnotationsEntry

request_id (	BÐê\x1B/
\rMetadataEntry\v
key (	\r
value (	:82
AnnotationsEntry\v
key (	\r
value (	:8"G
CreateRoomResponse
room (\v2.conclave.v1.Room
\brevision ("c
GetRoomRequest\f
name (	-
\vconsistency (2.conclave.v1.Consistency
\fwith_summary (\b"D
GetRoomResponse
room (\v2.conclave.v1.Room
\brevision ("þ
ListRoomsRequest
parent (	
	page_size (\r

page_token (	
\vname_prefix (	
\rname_contains (	
\vannotations (	
\fwith_summary\x07 (\b
\rproblems_only\b (\b
return_partial_success	 (\b%
order
 (2.conclave.v1.RoomOrder"c
ListRoomsResponse 
rooms (\v2.conclave.v1.Room
next_page_token (	
\vunreachable (	"
UpdateRoomRequest\f
name (	>
\bmetadata (\v2,.conclave.v1.UpdateRoomRequest.MetadataEntryD
\vannotations (\v2/.conclave.v1.UpdateRoomRequest.AnnotationsEntry/
\vupdate_mask (\v2.google.protobuf.FieldMask\f
etag (	

request_id (	BÐê\x1B8
message_retention\x07 (\v2.conclave.v1.MessageRetention/
\rMetadataEntry\v
key (	\r
value (	:82
AnnotationsEntry\v
key (	\r
value (	:8"G
UpdateRoomResponse
room (\v2.conclave.v1.Room
\brevision ("I
LockRoomRequest\f
name (	
unlock (\b

request_id (	BÐê\x1B"E
LockRoomResponse
room (\v2.conclave.v1.Room
\brevision ("X
DeleteRoomRequest\f
name (	\f
etag (	

request_id (	BÐê\x1B\r
purge
 (\b"8
DeleteRoomResponse
\brevision (
\btrash_id
 (	"\\
WatchRoomRequest\f
name (	
after_revision ("
topics (2.conclave.v1.Topic"¡
WatchRoomResponse
\brevision (.
\vevent_batch\f (\v2.conclave.v1.EventBatchH\0
gap\r (\v2.conclave.v1.GapH\0!
live (\v2.conclave.v1.LiveH\0B
body"
\rCommitRequest
parent (	0

conditions (\v2.conclave.v1.CommitCondition(
writes (\v2.conclave.v1.CommitWrite

request_id (	BÐê\x1B"e
CommitResponse
first_revision (
\brevision ()
\x07results (\v2.conclave.v1.WriteResult2Á\x07
\vRoomServicex

CreateRoom.conclave.v1.CreateRoomRequest.conclave.v1.CreateRoomResponse")Êê\x1B
\b(08âê\x1BPOST /v1/[rooms/{room}]j
\x07GetRoom\x1B.conclave.v1.GetRoomRequest.conclave.v1.GetRoomResponse"$Êê\x1B\b(âê\x1BGET /v1/[rooms/{room}]g
	ListRooms.conclave.v1.ListRoomsRequest.conclave.v1.ListRoomsResponse"\x1BÊê\x1B\b(âê\x1B\rGET /v1/roomsy

UpdateRoom.conclave.v1.UpdateRoomRequest.conclave.v1.UpdateRoomResponse"*Êê\x1B
\b(08âê\x1BPATCH /v1/[rooms/{room}]y
\bLockRoom.conclave.v1.LockRoomRequest.conclave.v1.LockRoomResponse"0Êê\x1B\f\b (08âê\x1BPOST /v1/[rooms/{room}]:lockz

DeleteRoom.conclave.v1.DeleteRoomRequest.conclave.v1.DeleteRoomResponse"+Êê\x1B
\b(08âê\x1BDELETE /v1/[rooms/{room}]u
Commit.conclave.v1.CommitRequest\x1B.conclave.v1.CommitResponse"2Êê\x1B\f\b (08\0âê\x1BPOST /v1/[rooms/{room}]:commitz
	WatchRoom.conclave.v1.WatchRoomRequest.conclave.v1.WatchRoomResponse",Êê\x1B\b\b(âê\x1BGET /v1/[rooms/{room}]:watch0B%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[Ia,U,k,z,b,l0,I,C]);var sh=v(ye,14),rh=v(ye,15),Ya=g(ye,0);var nu=m(btoa(`
conclave/v1/route_service.proto\vconclave.v1"º
Route\f
name (	
domain (	\f
room (	
\broom_uid (	%
rules (\v2.conclave.v1.RouteRule8
\vannotations (\v2#.conclave.v1.Route.AnnotationsEntry/
\vcreate_time\x07 (\v2.google.protobuf.Timestamp\f
etag\b (	
\x07creator	 (	
paused
 (\b2
AnnotationsEntry\v
key (	\r
value (	:8"£
	RouteRule\f
path (	\r
exact (\b
\fstrip_prefix (\b
public (\b
port (\rH\0
queue (	H\0(
files\x07 (\v2.conclave.v1.RouteFilesH\0B\b
target"|

RouteFiles
folder (	\r
index (	
	not_found (	\f
cors (\b.

cors_rules (\v2.conclave.v1.RouteCorsRule"
\rRouteCorsRule
\x07origins (	
\x07methods (	
allowed_headers (	
exposed_headers (	
max_age_seconds (\r
\vcredentials (\b"ð
CreateRouteRequest
parent (	
domain (	%
rules (\v2.conclave.v1.RouteRuleE
\vannotations (\v20.conclave.v1.CreateRouteRequest.AnnotationsEntry

request_id (	BÐê\x1B2
AnnotationsEntry\v
key (	\r
value (	:8"8
CreateRouteResponse!
route (\v2.conclave.v1.Route"
GetRouteRequest\f
name (	"5
GetRouteResponse!
route (\v2.conclave.v1.Route"J
ListRoutesRequest
parent (	
	page_size (\r

page_token (	"Q
ListRoutesResponse"
routes (\v2.conclave.v1.Route
next_page_token (	"á
UpdateRouteRequest\f
name (	
\bnew_room (	H\0%
rules (\v2.conclave.v1.RouteRuleE
\vannotations (\v20.conclave.v1.UpdateRouteRequest.AnnotationsEntry/
\vupdate_mask (\v2.google.protobuf.FieldMask\f
etag (	

request_id\x07 (	BÐê\x1B
paused\b (\bH2
AnnotationsEntry\v
key (	\r
value (	:8B\v
	_new_roomB	
\x07_paused"8
UpdateRouteResponse!
route (\v2.conclave.v1.Route"J
DeleteRouteRequest\f
name (	\f
etag (	

request_id (	BÐê\x1B"
DeleteRouteResponse2´
\fRouteService
\vCreateRoute.conclave.v1.CreateRouteRequest .conclave.v1.CreateRouteResponse"2Êê\x1B\f\b (08âê\x1BPOST /v1/[rooms/{room}]/routes~
\bGetRoute.conclave.v1.GetRouteRequest.conclave.v1.GetRouteResponse"5Êê\x1B\b\b (âê\x1B%GET /v1/[rooms/{room}/routes/{route}]|

ListRoutes.conclave.v1.ListRoutesRequest.conclave.v1.ListRoutesResponse"-Êê\x1B\b\b (âê\x1BGET /v1/[rooms/{room}]/routes
\vUpdateRoute.conclave.v1.UpdateRouteRequest .conclave.v1.UpdateRouteResponse";Êê\x1B\f\b (08âê\x1B'PATCH /v1/[rooms/{room}/routes/{route}]
\vDeleteRoute.conclave.v1.DeleteRouteRequest .conclave.v1.DeleteRouteResponse"<Êê\x1B\f\b (08âê\x1B(DELETE /v1/[rooms/{room}/routes/{route}]B%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[b,C,R]);var lh=v(nu,1),mh=v(nu,2);var dh=v(nu,10);var za=g(nu,0);var Ep=m(btoa(`
conclave/v1/run_service.proto\vconclave.v1"¬
Run\f
name (	

id (	\f
room (	
\broom_uid (	\r
cause (	.

start_time (\v2.google.protobuf.Timestamp,
\bend_time\x07 (\v2.google.protobuf.Timestamp"
\bRunEvent\f
type (	(
time (\v2.google.protobuf.Timestamp-
data (\v2.conclave.v1.RunEvent.DataEntry+
	DataEntry\v
key (	\r
value (	:8"L
StartRunRequest
parent (	\r
cause (	
passive_identities (	"1
StartRunResponse
run (\v2.conclave.v1.Run"
\rGetRunRequest\f
name (	"/
GetRunResponse
run (\v2.conclave.v1.Run"X
ListRunsRequest
parent (	
	page_size (\r

page_token (	
active (\b"K
ListRunsResponse
runs (\v2.conclave.v1.Run
next_page_token (	"
\rEndRunRequest\f
name (	"/
EndRunResponse
run (\v2.conclave.v1.Run":
DeleteRunRequest\f
name (	

request_id (	BÐê\x1B"
DeleteRunResponse"M
ListRunEventsRequest
parent (	
	page_size (\r

page_token (	"W
ListRunEventsResponse%
events (\v2.conclave.v1.RunEvent
next_page_token (	2

RunServicey
\bStartRun.conclave.v1.StartRunRequest.conclave.v1.StartRunResponse"0Êê\x1B\f\b (08\0âê\x1BPOST /v1/[rooms/{room}]/runst
GetRun.conclave.v1.GetRunRequest\x1B.conclave.v1.GetRunResponse"1Êê\x1B\b\b (âê\x1B!GET /v1/[rooms/{room}/runs/{run}]t
\bListRuns.conclave.v1.ListRunsRequest.conclave.v1.ListRunsResponse"+Êê\x1B\b\b (âê\x1B\x1BGET /v1/[rooms/{room}]/runs}
EndRun.conclave.v1.EndRunRequest\x1B.conclave.v1.EndRunResponse":Êê\x1B\f\b (08âê\x1B&POST /v1/[rooms/{room}/runs/{run}]:end
	DeleteRun.conclave.v1.DeleteRunRequest.conclave.v1.DeleteRunResponse"8Êê\x1B\f\b (08âê\x1B$DELETE /v1/[rooms/{room}/runs/{run}]
\rListRunEvents!.conclave.v1.ListRunEventsRequest".conclave.v1.ListRunEventsResponse"8Êê\x1B\b\b (âê\x1B(GET /v1/[rooms/{room}/runs/{run}]/eventsB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[b,R]);var Xa=g(Ep,0);var _p=m(btoa(`
"conclave/v1/schedule_service.proto\vconclave.v1"¿
\bSchedule\f
name (	\v
uid (	
\broom_uid (	/
\vcreate_time (\v2.google.protobuf.Timestamp/
\bsettings (\v2.conclave.v1.ScheduleSettings1
\rnext_run_time (\v2.google.protobuf.Timestamp*
\blast_run\x07 (\v2.conclave.v1.ScheduleRun\f
etag\b (	
\x07creator	 (	
\vwait_reason
 (	
	last_item\v ("¾
ScheduleSettings\r
queue (	
cron (	H\0-
\binterval (\v2.google.protobuf.DurationH\0*
time (\v2.google.protobuf.TimestampH\0
	time_zone (	\f
body (\f
\fcontent_type\x07 (	;
\x07headers\b (\v2*.conclave.v1.ScheduleSettings.HeadersEntry
paused	 (\b\f
once
 (\b=
\vmissed_runs\v (2(.conclave.v1.ScheduleSettings.MissedRuns(
grace\f (\v2.google.protobuf.DurationC
\vannotations\r (\v2..conclave.v1.ScheduleSettings.AnnotationsEntry
skip_if_waiting (\b.
\fHeadersEntry\v
key (	\r
value (	:82
AnnotationsEntry\v
key (	\r
value (	:8"i

MissedRuns\x1B
MISSED_RUNS_UNSPECIFIED\0
MISSED_RUNS_ONE
MISSED_RUNS_ALL
MISSED_RUNS_SKIPB\b
timing"¡
\vScheduleRun
number (1
\rschedule_time (\v2.google.protobuf.Timestamp,
\bend_time (\v2.google.protobuf.Timestamp-
state (2.conclave.v1.ScheduleRun.State\r
error (	
manual (\b"S
State
STATE_UNSPECIFIED\0

STATE_SENT
\rSTATE_SKIPPED
\fSTATE_FAILED"
CreateScheduleRequest\f
name (	/
\bsettings (\v2.conclave.v1.ScheduleSettings

request_id (	BÐê\x1B
\x07replace (\b"A
CreateScheduleResponse'
\bschedule (\v2.conclave.v1.Schedule":
GetScheduleRequest\f
name (	
next_run_count (\r"k
GetScheduleResponse'
\bschedule (\v2.conclave.v1.Schedule+
	next_runs (\v2.conclave.v1.ScheduleRun"Y
ListSchedulesRequest
parent (	
	page_size (\r

page_token (	

id (	"Z
ListSchedulesResponse(
	schedules (\v2.conclave.v1.Schedule
next_page_token (	"¯
UpdateScheduleRequest\f
name (	/
\bsettings (\v2.conclave.v1.ScheduleSettings/
\vupdate_mask (\v2.google.protobuf.FieldMask\f
etag (	

request_id (	BÐê\x1B"A
UpdateScheduleResponse'
\bschedule (\v2.conclave.v1.Schedule"M
DeleteScheduleRequest\f
name (	\f
etag (	

request_id (	BÐê\x1B"
DeleteScheduleResponse"<
RunScheduleRequest\f
name (	

request_id (	BÐê\x1B"<
RunScheduleResponse%
run (\v2.conclave.v1.ScheduleRun"P
ListScheduleRunsRequest
parent (	
	page_size (\r

page_token (	"[
ListScheduleRunsResponse&
runs (\v2.conclave.v1.ScheduleRun
next_page_token (	2Æ\b
ScheduleService
CreateSchedule".conclave.v1.CreateScheduleRequest#.conclave.v1.CreateScheduleResponse"@Êê\x1B\f\b (08âê\x1B,POST /v1/[rooms/{room}/schedules/{schedule}]
\vGetSchedule.conclave.v1.GetScheduleRequest .conclave.v1.GetScheduleResponse";Êê\x1B\b\b (âê\x1B+GET /v1/[rooms/{room}/schedules/{schedule}]
\rListSchedules!.conclave.v1.ListSchedulesRequest".conclave.v1.ListSchedulesResponse"0Êê\x1B\b\b (âê\x1B GET /v1/[rooms/{room}]/schedules
UpdateSchedule".conclave.v1.UpdateScheduleRequest#.conclave.v1.UpdateScheduleResponse"AÊê\x1B\f\b (08âê\x1B-PATCH /v1/[rooms/{room}/schedules/{schedule}]
DeleteSchedule".conclave.v1.DeleteScheduleRequest#.conclave.v1.DeleteScheduleResponse"BÊê\x1B\f\b (08âê\x1B.DELETE /v1/[rooms/{room}/schedules/{schedule}]
\vRunSchedule.conclave.v1.RunScheduleRequest .conclave.v1.RunScheduleResponse"DÊê\x1B\f\b (08âê\x1B0POST /v1/[rooms/{room}/schedules/{schedule}]:run¡
ListScheduleRuns$.conclave.v1.ListScheduleRunsRequest%.conclave.v1.ListScheduleRunsResponse"@Êê\x1B\b\b (âê\x1B0GET /v1/[rooms/{room}/schedules/{schedule}]/runsB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[b,S,C,R]);var Za=g(_p,0);var xp=m(btoa(`
 conclave/v1/secret_service.proto\vconclave.v1"l
Secret\f
name (	
\x07version (/
\vupdate_time (\v2.google.protobuf.Timestamp

updated_by (	"q
PutSecretRequest\f
name (	\r
value (\f

if_version (H\0

request_id (	BÐê\x1BB\r
\v_if_version"6
PutSecretResponse
\brevision (
\x07version (" 
GetSecretRequest\f
name (	"Y
GetSecretResponse
\brevision (#
secret (\v2.conclave.v1.Secret\r
value (\f"e
DeleteSecretRequest\f
name (	

if_version (H\0

request_id (	BÐê\x1BB\r
\v_if_version"9
DeleteSecretResponse
\brevision (
\x07existed (\b"$
ListSecretsRequest
parent (	"M
ListSecretsResponse
\brevision ($
\x07secrets (\v2.conclave.v1.Secret2Ã
\rSecretService
	PutSecret.conclave.v1.PutSecretRequest.conclave.v1.PutSecretResponse">Êê\x1B\f\b (08âê\x1B*PUT /v1/[rooms/{room}/secrets/{secret...}]
	GetSecret.conclave.v1.GetSecretRequest.conclave.v1.GetSecretResponse"<Êê\x1B
\b (8âê\x1B*GET /v1/[rooms/{room}/secrets/{secret...}]
\fDeleteSecret .conclave.v1.DeleteSecretRequest!.conclave.v1.DeleteSecretResponse"AÊê\x1B\f\b (08âê\x1B-DELETE /v1/[rooms/{room}/secrets/{secret...}]
\vListSecrets.conclave.v1.ListSecretsRequest .conclave.v1.ListSecretsResponse".Êê\x1B\b\b (âê\x1BGET /v1/[rooms/{room}]/secretsB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[b,R]);var e1=g(xp,0);var bo=m(btoa(`
!conclave/v1/session_service.proto\vconclave.v1"§
\vClientFrame
\bsequence (
\facknowledged (
\fsubscription (#
hello
 (\v2.conclave.v1.HelloH\0!
ping\v (\v2.conclave.v1.PingH\0+
	subscribe\f (\v2.conclave.v1.SubscribeH\0/
\vunsubscribe\r (\v2.conclave.v1.UnsubscribeH\0%
credit (\v2.conclave.v1.CreditH\0,

call_batch (\v2.conclave.v1.CallBatchH\05
\vupdate_room (\v2.conclave.v1.UpdateRoomRequestH\03

send_items (\v2.conclave.v1.SendItemsRequestH\0;
ack_deliveries (\v2!.conclave.v1.AckDeliveriesRequestH\05
\vpush_update (\v2.conclave.v1.PushUpdateRequestH\07
\fpost_message (\v2.conclave.v1.PostMessageRequestH\0=
rename_document (\v2".conclave.v1.RenameDocumentRequestH\0=
delete_document (\v2".conclave.v1.DeleteDocumentRequestH\0=
nack_deliveries\x1B (\v2".conclave.v1.NackDeliveriesRequestH\09
\rextend_leases (\v2 .conclave.v1.ExtendLeasesRequestH\07
\fcreate_queue (\v2.conclave.v1.CreateQueueRequestH\07
\fupdate_queue (\v2.conclave.v1.UpdateQueueRequestH\07
\fcancel_items (\v2.conclave.v1.CancelItemsRequestH\03

move_items  (\v2.conclave.v1.MoveItemsRequestH\05
\vpurge_items! (\v2.conclave.v1.PurgeItemsRequestH\07
\fdelete_queue" (\v2.conclave.v1.DeleteQueueRequestH\01
	put_entry# (\v2.conclave.v1.PutEntryRequestH\06
\fadd_to_entry$ (\v2.conclave.v1.AddToEntryRequestH\07
\fdelete_entry% (\v2.conclave.v1.DeleteEntryRequestH\0D
update_state_limits& (\v2%.conclave.v1.UpdateStateLimitsRequestH\0,
commit' (\v2.conclave.v1.CommitRequestH\0>
append_to_stream( (\v2".conclave.v1.AppendToStreamRequestH\07
\fclose_stream) (\v2.conclave.v1.CloseStreamRequestH\0/
\bget_room< (\v2\x1B.conclave.v1.GetRoomRequestH\09
\rreceive_items= (\v2 .conclave.v1.ReceiveItemsRequestH\01
	get_queue> (\v2.conclave.v1.GetQueueRequestH\05
\vlist_queues? (\v2.conclave.v1.ListQueuesRequestH\0A
describe_document@ (\v2$.conclave.v1.DescribeDocumentRequestH\0;
list_documentsA (\v2!.conclave.v1.ListDocumentsRequestH\0;
send_awarenessB (\v2!.conclave.v1.SendAwarenessRequestH\0;
send_ephemeralC (\v2!.conclave.v1.SendEphemeralRequestH\0C
attach_participantD (\v2%.conclave.v1.AttachParticipantRequestH\0C
detach_participantE (\v2%.conclave.v1.DetachParticipantRequestH\0A
list_participantsF (\v2$.conclave.v1.ListParticipantsRequestH\03

list_itemsG (\v2.conclave.v1.ListItemsRequestH\0<
get_queue_statsH (\v2!.conclave.v1.GetQueueStatsRequestH\0/
\bget_itemI (\v2\x1B.conclave.v1.GetItemRequestH\01
	get_entryJ (\v2.conclave.v1.GetEntryRequestH\07
\flist_entriesK (\v2.conclave.v1.ListEntriesRequestH\0B
list_entry_changesL (\v2$.conclave.v1.ListEntryChangesRequestH\0?
request_progressM (\v2#.conclave.v1.RequestProgressRequestH\0;
describe_stateN (\v2!.conclave.v1.DescribeStateRequestH\0?
register_toolkitZ (\v2#.conclave.v1.RegisterToolkitRequestH\0C
unregister_toolkit[ (\v2%.conclave.v1.UnregisterToolkitRequestH\05
\vget_toolkit\\ (\v2.conclave.v1.GetToolkitRequestH\09
\rlist_toolkits] (\v2 .conclave.v1.ListToolkitsRequestH\0B
body"À
\vServerFrame
\breply_to (
\brevision (
\fsubscription ('
\x07welcome
 (\v2.conclave.v1.WelcomeH\0$
status\v (\v2.google.rpc.StatusH\0.
\vevent_batch\f (\v2.conclave.v1.EventBatchH\0
gap\r (\v2.conclave.v1.GapH\0!
live (\v2.conclave.v1.LiveH\0&
\x07go_away (\v2.conclave.v1.GoAwayH\0!
pong (\v2.conclave.v1.PongH\0-

subscribed (\v2.conclave.v1.SubscribedH\0,

call_batch (\v2.conclave.v1.CallBatchH\06
\vupdate_room (\v2.conclave.v1.UpdateRoomResponseH\04

send_items (\v2.conclave.v1.SendItemsResponseH\0<
ack_deliveries (\v2".conclave.v1.AckDeliveriesResponseH\06
\vpush_update (\v2.conclave.v1.PushUpdateResponseH\08
\fpost_message (\v2 .conclave.v1.PostMessageResponseH\0>
rename_document (\v2#.conclave.v1.RenameDocumentResponseH\0>
delete_document (\v2#.conclave.v1.DeleteDocumentResponseH\0>
nack_deliveries\x1B (\v2#.conclave.v1.NackDeliveriesResponseH\0:
\rextend_leases (\v2!.conclave.v1.ExtendLeasesResponseH\08
\fcreate_queue (\v2 .conclave.v1.CreateQueueResponseH\08
\fupdate_queue (\v2 .conclave.v1.UpdateQueueResponseH\08
\fcancel_items (\v2 .conclave.v1.CancelItemsResponseH\04

move_items  (\v2.conclave.v1.MoveItemsResponseH\06
\vpurge_items! (\v2.conclave.v1.PurgeItemsResponseH\08
\fdelete_queue" (\v2 .conclave.v1.DeleteQueueResponseH\02
	put_entry# (\v2.conclave.v1.PutEntryResponseH\07
\fadd_to_entry$ (\v2.conclave.v1.AddToEntryResponseH\08
\fdelete_entry% (\v2 .conclave.v1.DeleteEntryResponseH\0E
update_state_limits& (\v2&.conclave.v1.UpdateStateLimitsResponseH\0-
commit' (\v2\x1B.conclave.v1.CommitResponseH\0?
append_to_stream( (\v2#.conclave.v1.AppendToStreamResponseH\08
\fclose_stream) (\v2 .conclave.v1.CloseStreamResponseH\00
\bget_room< (\v2.conclave.v1.GetRoomResponseH\0:
\rreceive_items= (\v2!.conclave.v1.ReceiveItemsResponseH\02
	get_queue> (\v2.conclave.v1.GetQueueResponseH\06
\vlist_queues? (\v2.conclave.v1.ListQueuesResponseH\0B
describe_document@ (\v2%.conclave.v1.DescribeDocumentResponseH\0<
list_documentsA (\v2".conclave.v1.ListDocumentsResponseH\0<
send_awarenessB (\v2".conclave.v1.SendAwarenessResponseH\0<
send_ephemeralC (\v2".conclave.v1.SendEphemeralResponseH\0D
attach_participantD (\v2&.conclave.v1.AttachParticipantResponseH\0D
detach_participantE (\v2&.conclave.v1.DetachParticipantResponseH\0B
list_participantsF (\v2%.conclave.v1.ListParticipantsResponseH\04

list_itemsG (\v2.conclave.v1.ListItemsResponseH\0=
get_queue_statsH (\v2".conclave.v1.GetQueueStatsResponseH\00
\bget_itemI (\v2.conclave.v1.GetItemResponseH\02
	get_entryJ (\v2.conclave.v1.GetEntryResponseH\08
\flist_entriesK (\v2 .conclave.v1.ListEntriesResponseH\0C
list_entry_changesL (\v2%.conclave.v1.ListEntryChangesResponseH\0@
request_progressM (\v2$.conclave.v1.RequestProgressResponseH\0<
describe_stateN (\v2".conclave.v1.DescribeStateResponseH\0@
register_toolkitZ (\v2$.conclave.v1.RegisterToolkitResponseH\0D
unregister_toolkit[ (\v2&.conclave.v1.UnregisterToolkitResponseH\06
\vget_toolkit\\ (\v2.conclave.v1.GetToolkitResponseH\0:
\rlist_toolkits] (\v2!.conclave.v1.ListToolkitsResponseH\0B
body2Í
SessionServiceQ
\x07Connect.conclave.v1.ClientFrame.conclave.v1.ServerFrame"Êê\x1B
\b\b(08\0(0h
	GetLimits.conclave.v1.GetLimitsRequest.conclave.v1.GetLimitsResponse"Êê\x1B\b\x07(âê\x1BGET /v1/limitsB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[m0,ao,ve,k,be,b,vo,ge,ye,I,fe,Re,E0]),ou=v(bo,0),u1=v(bo,1),su=g(bo,0);var Tp=m(btoa(`
$conclave/v1/signal_url_service.proto\vconclave.v1"
SignSignalUrlRequest\f
name (	
signal (	$
value (\v2.conclave.v1.JobValue&
ttl (\v2.google.protobuf.Duration"V
SignSignalUrlResponse\f
path (	/
\vexpire_time (\v2.google.protobuf.Timestamp2¤
SignalUrlService
\rSignSignalUrl!.conclave.v1.SignSignalUrlRequest".conclave.v1.SignSignalUrlResponse"7Êê\x1B\b\b (âê\x1B'POST /v1/[rooms/{room}/jobs/{job}]:signB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[j,b,S,R]);var t1=g(Tp,0);var Mp=m(btoa(`
conclave/v1/spool_service.proto\vconclave.v1"O
WriteSpoolRequest
parent (	\r
spool (	\r
index (\r\f
data (\f"#
WriteSpoolResponse\r
spool (	"@
ReadSpoolRequest
parent (	\r
spool (	\r
index (\r"/
ReadSpoolResponse\f
data (\f\f
more (\b"3
DeleteSpoolRequest
parent (	\r
spool (	"&
DeleteSpoolResponse
\x07deleted (\b2­
\fSpoolService

WriteSpool.conclave.v1.WriteSpoolRequest.conclave.v1.WriteSpoolResponse"4Êê\x1B\b (08\0@âê\x1BPOST /v1/[rooms/{room}]/spools
	ReadSpool.conclave.v1.ReadSpoolRequest.conclave.v1.ReadSpoolResponse"7Êê\x1B
\b (@âê\x1B%GET /v1/[rooms/{room}]/spools/{spool}
\vDeleteSpool.conclave.v1.DeleteSpoolRequest .conclave.v1.DeleteSpoolResponse">Êê\x1B\b (08\0@âê\x1B(DELETE /v1/[rooms/{room}]/spools/{spool}B%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[b]);var n1=g(Mp,0);var Dp=m(btoa(`
$conclave/v1/supervisor_service.proto\vconclave.v1"¥
\x07Service\f
name (	\f
etag (	
\broom_uid (	/
\vcreate_time (\v2.google.protobuf.Timestamp\f
spec (	
paused (\b\r
title\x07 (	'
ports\b (\v2.conclave.v1.ServicePort*
status	 (\v2.conclave.v1.ServiceStatus
\vgateway_url
 (	
\x07creator\v (	
\vtoken_epoch\f (	"ò
\vServicePort
number (\r
	published (\b
public (\b\v
url (	>
\vannotations (\v2).conclave.v1.ServicePort.AnnotationsEntry/
	endpoints (\v2.conclave.v1.ServiceEndpoint2
AnnotationsEntry\v
key (	\r
value (	:8"
ServiceEndpoint\f
path (	B
\vannotations (\v2-.conclave.v1.ServiceEndpoint.AnnotationsEntry2
AnnotationsEntry\v
key (	\r
value (	:8"¿
\rServiceStatus/
state (2 .conclave.v1.ServiceStatus.State
\fcontainer_id (	.

start_time (\v2.google.protobuf.Timestamp0
\frestart_time (\v2.google.protobuf.Timestamp
\rrestart_count (\r
	exit_code (H\0-
	exit_time\x07 (\v2.google.protobuf.Timestamp\r
error\b (	
previous_container_id	 (	"k
State
STATE_UNSPECIFIED\0
\rSTATE_STOPPED
STATE_STARTING
\rSTATE_RUNNING
\rSTATE_BACKOFFB\f

_exit_code"
\rServiceSource\f
text (	
\btemplate (\b6
values (\v2&.conclave.v1.ServiceSource.ValuesEntry-
\vValuesEntry\v
key (	\r
value (	:8"¢
CreateServiceRequest
parent (	*
source (\v2.conclave.v1.ServiceSource
paused (\b
\x07replace (\b
\vgateway_url (	

request_id (	BÐê\x1B">
CreateServiceResponse%
\x07service (\v2.conclave.v1.Service"!
GetServiceRequest\f
name (	";
GetServiceResponse%
\x07service (\v2.conclave.v1.Service"­
ListServicesRequest
parent (	
	page_size (\r

page_token (	3
view (2%.conclave.v1.ListServicesRequest.View"*
View
VIEW_UNSPECIFIED\0\f
\bVIEW_ALL"W
ListServicesResponse&
\bservices (\v2.conclave.v1.Service
next_page_token (	"­
UpdateServiceRequest\f
name (	*
source (\v2.conclave.v1.ServiceSource
paused (\bH\0
\vgateway_url (	\f
etag (	

request_id (	BÐê\x1BB	
\x07_paused">
UpdateServiceResponse%
\x07service (\v2.conclave.v1.Service"L
DeleteServiceRequest\f
name (	\f
etag (	

request_id (	BÐê\x1B"
DeleteServiceResponse"?
RestartServiceRequest\f
name (	

request_id (	BÐê\x1B"
RestartServiceResponse"Ë
StartServiceContainerRequest\f
name (	O
\venvironment (\v2:.conclave.v1.StartServiceContainerRequest.EnvironmentEntry

request_id (	BÐê\x1B2
EnvironmentEntry\v
key (	\r
value (	:8"5
StartServiceContainerResponse
\fcontainer_id (	"1
WakeServiceRequest\f
name (	\r
cause (	"A
WakeServiceResponse*
status (\v2.conclave.v1.ServiceStatus"R
RenderServiceRequest
parent (	*
source (\v2.conclave.v1.ServiceSource"%
RenderServiceResponse\f
spec (	2þ

SupervisorService
\rCreateService!.conclave.v1.CreateServiceRequest".conclave.v1.CreateServiceResponse"6Êê\x1B\b (08@âê\x1B POST /v1/[rooms/{room}]/services

GetService.conclave.v1.GetServiceRequest.conclave.v1.GetServiceResponse";Êê\x1B
\b (@âê\x1B)GET /v1/[rooms/{room}/services/{service}]
\fListServices .conclave.v1.ListServicesRequest!.conclave.v1.ListServicesResponse"1Êê\x1B
\b (@âê\x1BGET /v1/[rooms/{room}]/services
\rUpdateService!.conclave.v1.UpdateServiceRequest".conclave.v1.UpdateServiceResponse"AÊê\x1B\b (08@âê\x1B+PATCH /v1/[rooms/{room}/services/{service}]
\rDeleteService!.conclave.v1.DeleteServiceRequest".conclave.v1.DeleteServiceResponse"BÊê\x1B\b (08@âê\x1B,DELETE /v1/[rooms/{room}/services/{service}]£
RestartService".conclave.v1.RestartServiceRequest#.conclave.v1.RestartServiceResponse"HÊê\x1B\b (08@âê\x1B2POST /v1/[rooms/{room}/services/{service}]:restart´
StartServiceContainer).conclave.v1.StartServiceContainerRequest*.conclave.v1.StartServiceContainerResponse"DÊê\x1B\b (08@âê\x1B.POST /v1/[rooms/{room}/services/{service}]:run
\vWakeService.conclave.v1.WakeServiceRequest .conclave.v1.WakeServiceResponse"EÊê\x1B\b (08\0@âê\x1B/POST /v1/[rooms/{room}/services/{service}]:wake
\rRenderService!.conclave.v1.RenderServiceRequest".conclave.v1.RenderServiceResponse"9Êê\x1B
\b (@âê\x1B'POST /v1/[rooms/{room}]/services:renderB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[b,R]);var o1=g(Dp,0);var qp=m(btoa(`
conclave/v1/table_service.proto\vconclave.v1"©
CreateTableRequest\f
name (	
branch (	2
mode (2$.conclave.v1.CreateTableRequest.Mode)
\x07columns (\v2.conclave.v1.TableColumn
\farrow_schema (\f?
\bmetadata (\v2-.conclave.v1.CreateTableRequest.MetadataEntry$
rows\x07 (\v2.conclave.v1.TableData

request_id\b (	BÐê\x1B/
\rMetadataEntry\v
key (	\r
value (	:8"N
Mode
MODE_UNSPECIFIED\0
\fMODE_REPLACE\r
	MODE_KEEP
\vMODE_APPEND"d
CreateTableResponse
\x07version (
	row_count ()
report (\v2.conclave.v1.ImportReport"@
GetTableRequest\f
name (	
branch (	
\x07version ("5
GetTableResponse!
table (\v2.conclave.v1.Table"j
ListTablesRequest
parent (	
branch (	
prefix (	
	page_size (\r

page_token (	"Q
ListTablesResponse"
tables (\v2.conclave.v1.Table
next_page_token (	"
DeleteTableRequest\f
name (	
branch (	
\rallow_missing (\b

request_id (	BÐê\x1B\r
purge
 (\b
etag\v (	BÐê\x1B"'
DeleteTableResponse
\btrash_id
 (	"_
RenameTableRequest\f
name (	
branch (	
	new_table (	

request_id (	BÐê\x1B"
RenameTableResponse"
AlterTableRequest\f
name (	
branch (	
\fdrop_columns (	I
rename_columns (\v21.conclave.v1.AlterTableRequest.RenameColumnsEntry0
change_columns (\v2.conclave.v1.TableColumn-
\vadd_columns (\v2.conclave.v1.TableColumn
add_arrow_schema\x07 (\f5
compute_columns\b (\v2.conclave.v1.TableAssignment

request_id	 (	BÐê\x1B4
RenameColumnsEntry\v
key (	\r
value (	:8"%
AlterTableResponse
\x07version ("
InsertTableRowsRequest\f
name (	
branch (	$
rows (\v2.conclave.v1.TableData
\bmerge_on (	

request_id (	BÐê\x1B"h
InsertTableRowsResponse
\x07version (
	row_count ()
report (\v2.conclave.v1.ImportReport"
MergeTableRowsRequest\f
name (	
branch (	$
rows (\v2.conclave.v1.TableData
\vkey_columns (	
evolve (\b

request_id (	BÐê\x1B"g
MergeTableRowsResponse
\x07version (
	row_count ()
report (\v2.conclave.v1.ImportReport"
UpdateTableRowsRequest\f
name (	
branch (	
filter (	1
\vassignments (\v2.conclave.v1.TableAssignment

request_id (	BÐê\x1B"=
UpdateTableRowsResponse
\x07version (
	row_count ("\`
DeleteTableRowsRequest\f
name (	
branch (	
filter (	

request_id (	BÐê\x1B"=
DeleteTableRowsResponse
\x07version (
	row_count ("Ð
SearchTableRequest\f
name (	
branch (	
\x07version (
filter (	\f
text (	
\ftext_columns (	
vector\x07 (
\rvector_column\b (	.
metric	 (2.conclave.v1.TableIndex.Metric
effort
 (\r\r
exact\v (\b
\x07columns\f (	
offset\r (
limit (H\0

count_only (\b
format (	B\b
_limit"_
SearchTableResponse$
rows (\v2.conclave.v1.TableData
	row_count (
\x07version ("À
QueryTablesRequest
parent (	
branch (	
	namespace (	\v
sql (	+

parameters (\v2.conclave.v1.TableField
arrow_parameters (\f)
\x07sources\x07 (\v2.conclave.v1.TableSource
	read_only\b (\b

restricted	 (\b'
grants
 (\v2.conclave.v1.TableGrant
format\v (	

request_id\f (	BÐê\x1B"d
QueryTablesResponse$
rows (\v2.conclave.v1.TableData
\farrow_schema (\f
	row_count ("v
WatchTableRequest\f
name (	
branch (	
\rafter_version (\v
uid (	
\x07wait_ms (\r
format (	"®
WatchTableResponse
\x07version (\v
uid (	'
\x07deleted (\v2.conclave.v1.TableData'
\x07updated (\v2.conclave.v1.TableData(
\binserted (\v2.conclave.v1.TableData"_
ListTableVersionsRequest\f
name (	
branch (	
	page_size (\r

page_token (	"a
ListTableVersionsResponse+
\bversions (\v2.conclave.v1.TableVersion
next_page_token (	"r
RestoreTableRequest\f
name (	
branch (	
\x07version (

request_id (	BÐê\x1B
etag (	BÐê\x1B"'
RestoreTableResponse
\x07version ("
OptimizeTableRequest\f
name (	
branch (	
\x07keep_ms (H\0
\rkeep_versions (

request_id (	BÐê\x1BB

\b_keep_ms"1
OptimizeTableResponse
removed_versions ("
CreateTableIndexRequest\f
name (	
branch (	&
index (\v2.conclave.v1.TableIndex
\x07replace (\b

request_id (	BÐê\x1B"B
CreateTableIndexResponse&
index (\v2.conclave.v1.TableIndex"\`
DeleteTableIndexRequest\f
name (	
branch (	\r
index (	

request_id (	BÐê\x1B"
DeleteTableIndexResponse"~
CreateTableBranchRequest
parent (	
branch (	
	namespace (	
\rparent_branch (	

request_id (	BÐê\x1B"\x1B
CreateTableBranchResponse"d
ListTableBranchesRequest
parent (	
	namespace (	
	page_size (\r

page_token (	"\`
ListTableBranchesResponse*
\bbranches (\v2.conclave.v1.TableBranch
next_page_token (	"v
DeleteTableBranchRequest
parent (	
branch (	
	namespace (	

request_id (	BÐê\x1B\r
purge
 (\b"\x1B
DeleteTableBranchResponse2ÿ
\fTableService
\vCreateTable.conclave.v1.CreateTableRequest .conclave.v1.CreateTableResponse">Êê\x1B\b (08\0@âê\x1B(PUT /v1/[rooms/{room}/tables/{table...}]
\bGetTable.conclave.v1.GetTableRequest.conclave.v1.GetTableResponse":Êê\x1B
\b (@âê\x1B(GET /v1/[rooms/{room}/tables/{table...}]~

ListTables.conclave.v1.ListTablesRequest.conclave.v1.ListTablesResponse"/Êê\x1B
\b (@âê\x1BGET /v1/[rooms/{room}]/tables
\vDeleteTable.conclave.v1.DeleteTableRequest .conclave.v1.DeleteTableResponse"AÊê\x1B\b (08\0@âê\x1B+DELETE /v1/[rooms/{room}/tables/{table...}]
\vRenameTable.conclave.v1.RenameTableRequest .conclave.v1.RenameTableResponse"FÊê\x1B\b (08\0@âê\x1B0POST /v1/[rooms/{room}/tables/{table...}]:rename

AlterTable.conclave.v1.AlterTableRequest.conclave.v1.AlterTableResponse"EÊê\x1B\b (08\0@âê\x1B/POST /v1/[rooms/{room}/tables/{table...}]:alter¤
InsertTableRows#.conclave.v1.InsertTableRowsRequest$.conclave.v1.InsertTableRowsResponse"FÊê\x1B\b (08\0@âê\x1B0POST /v1/[rooms/{room}/tables/{table...}]:insert 
MergeTableRows".conclave.v1.MergeTableRowsRequest#.conclave.v1.MergeTableRowsResponse"EÊê\x1B\b (08\0@âê\x1B/POST /v1/[rooms/{room}/tables/{table...}]:merge¤
UpdateTableRows#.conclave.v1.UpdateTableRowsRequest$.conclave.v1.UpdateTableRowsResponse"FÊê\x1B\b (08\0@âê\x1B0POST /v1/[rooms/{room}/tables/{table...}]:update¨
DeleteTableRows#.conclave.v1.DeleteTableRowsRequest$.conclave.v1.DeleteTableRowsResponse"JÊê\x1B\b (08\0@âê\x1B4POST /v1/[rooms/{room}/tables/{table...}]:deleteRows
\vSearchTable.conclave.v1.SearchTableRequest .conclave.v1.SearchTableResponse"BÊê\x1B
\b (@âê\x1B0POST /v1/[rooms/{room}/tables/{table...}]:search
\vQueryTables.conclave.v1.QueryTablesRequest .conclave.v1.QueryTablesResponse":Êê\x1B\b (08\0@âê\x1B$POST /v1/[rooms/{room}]/tables:query

WatchTable.conclave.v1.WatchTableRequest.conclave.v1.WatchTableResponse"AÊê\x1B
\b (@âê\x1B/POST /v1/[rooms/{room}/tables/{table...}]:watch¬
ListTableVersions%.conclave.v1.ListTableVersionsRequest&.conclave.v1.ListTableVersionsResponse"HÊê\x1B
\b (@âê\x1B6POST /v1/[rooms/{room}/tables/{table...}]:listVersions
\fRestoreTable .conclave.v1.RestoreTableRequest!.conclave.v1.RestoreTableResponse"GÊê\x1B\b (08\0@âê\x1B1POST /v1/[rooms/{room}/tables/{table...}]:restore 
\rOptimizeTable!.conclave.v1.OptimizeTableRequest".conclave.v1.OptimizeTableResponse"HÊê\x1B\b (08\0@âê\x1B2POST /v1/[rooms/{room}/tables/{table...}]:optimize¬
CreateTableIndex$.conclave.v1.CreateTableIndexRequest%.conclave.v1.CreateTableIndexResponse"KÊê\x1B\b (08\0@âê\x1B5POST /v1/[rooms/{room}/tables/{table...}]:createIndex¬
DeleteTableIndex$.conclave.v1.DeleteTableIndexRequest%.conclave.v1.DeleteTableIndexResponse"KÊê\x1B\b (08\0@âê\x1B5POST /v1/[rooms/{room}/tables/{table...}]:deleteIndex
CreateTableBranch%.conclave.v1.CreateTableBranchRequest&.conclave.v1.CreateTableBranchResponse";Êê\x1B\b (08\0@âê\x1B%POST /v1/[rooms/{room}]/tableBranches
ListTableBranches%.conclave.v1.ListTableBranchesRequest&.conclave.v1.ListTableBranchesResponse"6Êê\x1B
\b (@âê\x1B$GET /v1/[rooms/{room}]/tableBranchesª
DeleteTableBranch%.conclave.v1.DeleteTableBranchRequest&.conclave.v1.DeleteTableBranchResponse"FÊê\x1B\b (08\0@âê\x1B0DELETE /v1/[rooms/{room}]/tableBranches/{branch}B%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[b,F0]);var s1=g(qp,0);var Ip=m(btoa(`
&conclave/v1/trash_record_service.proto\vconclave.v1"µ
\vTrashRecord&
entry (\v2.conclave.v1.TrashEntry
holder (	

holder_uid (	
\brevision (
\bposition (\f
\rcounted_bytes (
hidden\x07 (\b
\x07payload\b (\f"k
ReadTrashRecordsRequest
parent (	
first_revision (
\rlast_revision (
	page_size (\r"e
ReadTrashRecordsResponse)
\x07records (\v2.conclave.v1.TrashRecord\f
more (\b
\broom_uid (	"a
ScanTrashRecordsRequest
parent (	\r
after (\f
\foldest_first (\b
	page_size (\r"
ScanTrashRecordsResponse)
\x07records (\v2.conclave.v1.TrashRecord\f
more (\b
\rcounted_bytes (
	max_bytes (
\vshard_count (\r"Ä
ChangeTrashRecordRequest
parent (	

holder_uid (	
\brevision (

restore_by (	H\0
purge (\bH\0
\vtable_bytes (H\0
\bnew_path\x07 (	

request_id\b (	BÐê\x1BB\b
change"-
ChangeTrashRecordResponse
\brevision (2è
TrashRecordServicem
ReadTrashRecords$.conclave.v1.ReadTrashRecordsRequest%.conclave.v1.ReadTrashRecordsResponse"\fÊê\x1B\b\b  (m
ScanTrashRecords$.conclave.v1.ScanTrashRecordsRequest%.conclave.v1.ScanTrashRecordsResponse"\fÊê\x1B\b\b  (t
ChangeTrashRecord%.conclave.v1.ChangeTrashRecordRequest&.conclave.v1.ChangeTrashRecordResponse"Êê\x1B\f\b  (08\0B%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[b,U0]);var r1=g(Ip,0);var Lp=m(btoa(`
conclave/v1/trash_service.proto\vconclave.v1"s
ListTrashRequest
parent (	(
filter (\v2.conclave.v1.TrashFilter
	page_size (\r

page_token (	"V
ListTrashResponse(
\x07entries (\v2.conclave.v1.TrashEntry
next_page_token (	"O
UndeleteRoomRequest\f
name (	
\btrash_id (	

request_id (	BÐê\x1B"7
UndeleteRoomResponse
room (\v2.conclave.v1.Room"{
RestoreTrashRequest
parent (	(
filter (\v2.conclave.v1.TrashFilter
\bnew_path (	

request_id (	BÐê\x1B"q
RestoreTrashResponse
restored_count (
\ffailed_count (+
\bfailures (\v2.conclave.v1.TrashFailure"W
\fTrashFailure&
entry (\v2.conclave.v1.TrashEntry
reason (	
\x07message (	"M
PurgeTrashRequest
parent (	(
filter (\v2.conclave.v1.TrashFilter"*
PurgeTrashResponse
\fpurged_count (2²
\fTrashServicex
	ListTrash.conclave.v1.ListTrashRequest.conclave.v1.ListTrashResponse",Êê\x1B\b\b (âê\x1BGET /v1/[rooms/{room}]/trash
\fUndeleteRoom .conclave.v1.UndeleteRoomRequest!.conclave.v1.UndeleteRoomResponse"4Êê\x1B\f\b (08âê\x1B POST /v1/[rooms/{room}]:undelete
\fRestoreTrash .conclave.v1.RestoreTrashRequest!.conclave.v1.RestoreTrashResponse";Êê\x1B\b (08@âê\x1B%POST /v1/[rooms/{room}]/trash:restore

PurgeTrash.conclave.v1.PurgeTrashRequest.conclave.v1.PurgeTrashResponse"9Êê\x1B\b (08@âê\x1B#POST /v1/[rooms/{room}]/trash:purgeB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[b,l0,U0]);var a1=g(Lp,0);var kp=m(btoa(`
conclave/v1/usage_service.proto\vconclave.v1"¹

DailyUsage\v
day (	
\rrequest_count (
\rrefused_count (
received_bytes (

sent_bytes (
connection_seconds (
\fstored_bytes\x07 (

room_count\b ("Y
ListUsageRequest
parent (	
period (	
	page_size (\r

page_token (	"U
ListUsageResponse'
usages (\v2.conclave.v1.DailyUsage
next_page_token (	"M
ListRoomSizesRequest
parent (	
	page_size (\r

page_token (	"
ListRoomSizesResponse$
rooms (\v2.conclave.v1.RoomSize
next_page_token (	

room_count (
\fstored_bytes ("ò

AuditEvent

id (	(
time (\v2.google.protobuf.Timestamp\f
kind (	
method (	
\bresource (	
\vparticipant (	

credential\x07 (	
reason\b (	
detail	 (	\r
count
 (
\x07address\v (	
\rforwarded_for\f (	"
ListAuditEventsRequest
parent (	
	page_size (\r

page_token (	\f
kind (	
\vparticipant (	
\bresource (	
search\x07 (	"[
ListAuditEventsResponse'
events (\v2.conclave.v1.AuditEvent
next_page_token (	2¸
\fUsageService~
	ListUsage.conclave.v1.ListUsageRequest.conclave.v1.ListUsageResponse"2Êê\x1B\b\b" (âê\x1B"GET /v1/[projects/{project}]/usage
\rListRoomSizes!.conclave.v1.ListRoomSizesRequest".conclave.v1.ListRoomSizesResponse"6Êê\x1B\b\b" (âê\x1B&GET /v1/[projects/{project}]/roomSizes
ListAuditEvents#.conclave.v1.ListAuditEventsRequest$.conclave.v1.ListAuditEventsResponse"8Êê\x1B\b\b (âê\x1B(GET /v1/[projects/{project}]/auditEventsB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[lo,b,R]);var i1=g(kp,0);var Gp=m(btoa(`
!conclave/v1/webhook_service.proto\vconclave.v1"Ñ
\x07Webhook\f
name (	\v
uid (	
\broom_uid (	/
\vcreate_time (\v2.google.protobuf.Timestamp.
\bsettings (\v2.conclave.v1.WebhookSettings6
failing_since_time (\v2.google.protobuf.Timestamp\f
etag\x07 (	
\x07creator\b (	
scopes	 (	
\fpause_reason
 (	?
\x1Bprevious_secret_expire_time\v (\v2.google.protobuf.Timestamp\x1B
sends_authorization\f (\b
makers\r (	
makers_recorded (\b4
retry_after_time (\v2.google.protobuf.Timestamp"ç
WebhookSettings\v
url (	
events (	
paused (\bB
\vannotations (\v2-.conclave.v1.WebhookSettings.AnnotationsEntry/
	meshagent (\v2.conclave.v1.MeshAgentFormat2
AnnotationsEntry\v
key (	\r
value (	:8"H
MeshAgentFormat
	rooms_url (	
action (	

extra_data (	"Ò
WebhookDelivery\f
name (	'
event (\v2.conclave.v1.OutboxEvent1
state (2".conclave.v1.WebhookDelivery.State
\rattempt_count (\r-
\battempts (\v2\x1B.conclave.v1.WebhookAttempt5
next_attempt_time (\v2.google.protobuf.Timestamp"X
State
STATE_UNSPECIFIED\0
\rSTATE_PENDING
STATE_SUCCEEDED
\fSTATE_FAILED"
WebhookAttempt.

start_time (\v2.google.protobuf.Timestamp+
\bduration (\v2.google.protobuf.Duration
status (\r\r
error (	"
CreateWebhookRequest\f
name (	.
\bsettings (\v2.conclave.v1.WebhookSettings
secret (	

request_id (	BÐê\x1B
\rauthorization (	"N
CreateWebhookResponse%
\x07webhook (\v2.conclave.v1.Webhook
secret (	"!
GetWebhookRequest\f
name (	";
GetWebhookResponse%
\x07webhook (\v2.conclave.v1.Webhook"L
ListWebhooksRequest
parent (	
	page_size (\r

page_token (	"W
ListWebhooksResponse&
\bwebhooks (\v2.conclave.v1.Webhook
next_page_token (	"
UpdateWebhookRequest\f
name (	.
\bsettings (\v2.conclave.v1.WebhookSettings/
\vupdate_mask (\v2.google.protobuf.FieldMask
secret (	\f
etag (	

request_id (	BÐê\x1B1
secret_overlap\x07 (\v2.google.protobuf.Duration
\rauthorization\b (	H\0B
_authorization">
UpdateWebhookResponse%
\x07webhook (\v2.conclave.v1.Webhook"L
DeleteWebhookRequest\f
name (	\f
etag (	

request_id (	BÐê\x1B"
DeleteWebhookResponse"
ListWebhookDeliveriesRequest
parent (	
	page_size (\r

page_token (	1
state (2".conclave.v1.WebhookDelivery.State"j
ListWebhookDeliveriesResponse0

deliveries (\v2.conclave.v1.WebhookDelivery
next_page_token (	")
GetWebhookDeliveryRequest\f
name (	"L
GetWebhookDeliveryResponse.
\bdelivery (\v2.conclave.v1.WebhookDelivery"A
RedeliverWebhookRequest\f
name (	

request_id (	BÐê\x1B"J
RedeliverWebhookResponse.
\bdelivery (\v2.conclave.v1.WebhookDelivery"£
SendRoomCallRequest
parent (	\v
url (	\r
token (	
\broom_url (	
	arguments (	
secret (	
	meshagent\x07 (\b

request_id\b (	BÐê\x1B"D
SendRoomCallResponse,
\x07attempt (\v2\x1B.conclave.v1.WebhookAttempt"
RecoverWebhookRequest\f
name (	.

start_time (\v2.google.protobuf.Timestamp
include_succeeded (\b

page_token (	

request_id (	BÐê\x1B"L
RecoverWebhookResponse
redelivered_count (
next_page_token (	2Ó\f
WebhookService
\rCreateWebhook!.conclave.v1.CreateWebhookRequest".conclave.v1.CreateWebhookResponse">Êê\x1B\f\b (08âê\x1B*POST /v1/[rooms/{room}/webhooks/{webhook}]

GetWebhook.conclave.v1.GetWebhookRequest.conclave.v1.GetWebhookResponse"9Êê\x1B\b\b (âê\x1B)GET /v1/[rooms/{room}/webhooks/{webhook}]
\fListWebhooks .conclave.v1.ListWebhooksRequest!.conclave.v1.ListWebhooksResponse"/Êê\x1B\b\b (âê\x1BGET /v1/[rooms/{room}]/webhooks
\rUpdateWebhook!.conclave.v1.UpdateWebhookRequest".conclave.v1.UpdateWebhookResponse"?Êê\x1B\f\b (08âê\x1B+PATCH /v1/[rooms/{room}/webhooks/{webhook}]
\rDeleteWebhook!.conclave.v1.DeleteWebhookRequest".conclave.v1.DeleteWebhookResponse"@Êê\x1B\f\b (08âê\x1B,DELETE /v1/[rooms/{room}/webhooks/{webhook}]´
ListWebhookDeliveries).conclave.v1.ListWebhookDeliveriesRequest*.conclave.v1.ListWebhookDeliveriesResponse"DÊê\x1B\b\b (âê\x1B4GET /v1/[rooms/{room}/webhooks/{webhook}]/deliveries¶
GetWebhookDelivery&.conclave.v1.GetWebhookDeliveryRequest'.conclave.v1.GetWebhookDeliveryResponse"OÊê\x1B\b\b (âê\x1B?GET /v1/[rooms/{room}/webhooks/{webhook}/deliveries/{delivery}]¿
RedeliverWebhook$.conclave.v1.RedeliverWebhookRequest%.conclave.v1.RedeliverWebhookResponse"^Êê\x1B\f\b (08âê\x1BJPOST /v1/[rooms/{room}/webhooks/{webhook}/deliveries/{delivery}]:redeliver
\fSendRoomCall .conclave.v1.SendRoomCallRequest!.conclave.v1.SendRoomCallResponse"5Êê\x1B\f\b (08\0âê\x1B!POST /v1/[rooms/{room}]/roomCalls¡
RecoverWebhook".conclave.v1.RecoverWebhookRequest#.conclave.v1.RecoverWebhookResponse"FÊê\x1B\f\b (08âê\x1B2POST /v1/[rooms/{room}/webhooks/{webhook}]:recoverB%
\vconclave.v1Zconclave/v1;conclavev1bproto3`),[b,mo,S,C,R]);var c1=g(Gp,0);var Cp=e=>e/2**32|0,Ap=e=>e>>>0;function p1(e,u,t,n){let o=Cp(t),s=Ap(t);e.setUint32(u,n?s:o,n),e.setUint32(u+4,n?o:s,n)}function l1(e){return e instanceof Uint8Array||ArrayBuffer.isView(e)&&e.constructor.name==="Uint8Array"&&"BYTES_PER_ELEMENT"in e&&e.BYTES_PER_ELEMENT===1}var ru=e=>e?`"${e}" `:"";function he(e,u=""){if(typeof e!="number")throw new TypeError(ru(u)+"expected number, got "+typeof e);if(!Number.isSafeInteger(e)||e<0)throw new RangeError(ru(u)+"expected integer >= 0, got "+e);return e}function m1(e,u=""){if(typeof e!="boolean")throw new TypeError(ru(u)+"expected boolean, got type="+typeof e);return e}function au(e,u,t=""){if(l1(e)&&(u===void 0||e.length===u))return e;u!==void 0&&he(u,"length");let n=l1(e),o=u!==void 0?` of length ${u}`:"",s=n?`length=${e.length}`:`type=${typeof e}`,r=ru(t)+"expected Uint8Array"+o+", got "+s;throw n?new RangeError(r):new TypeError(r)}function go(e,u=!0){if(u!==!0&&u!==!1)throw new TypeError('"checkFinished" expected boolean, got type='+typeof u);if(e.destroyed)throw new Error("hash was destroyed");if(u&&e.finished)throw new Error("digest() was already called")}function d1(e,u){au(e,void 0,"output");let t=u.outputLen;if(!(e.length>=t))throw new RangeError('"output" expected length >= '+t)}function fo(e){return new DataView(e.buffer,e.byteOffset,e.byteLength)}var Np=typeof Uint8Array.from([]).toHex=="function"&&typeof Uint8Array.fromHex=="function",Pp=Array.from({length:256},(e,u)=>u.toString(16).padStart(2,"0"));function v1(e){if(au(e),Np)return e.toHex();let u=[],t="";for(let n of e)u.push(Pp[n]),u.length===4096&&(t+=u.join(""),u.length=0);return t+u.join("")}function b1(e,u,t,n=!1){let o=Uint8Array.prototype,s=Object.getPrototypeOf,r=ArrayBuffer.isView,a=Object.prototype.hasOwnProperty,i=Object.getOwnPropertyDescriptor(s(o),Symbol.toStringTag).get;return Object.freeze(Object.assign((l,f)=>n&&f!==void 0||!r(l)||s(l)!==o||i.call(l)!=="Uint8Array"||a.call(l,"length")||a.call(l,"buffer")||a.call(l,"byteOffset")||a.call(l,"byteLength")||l.length>u?e(l,f):t(l,l.length),e))}function Op(e,u,t){let n=u(void 0);return e.outputLen=n.outputLen,e.blockLen=n.blockLen,e.canXOF=n.canXOF,e.create=o=>u(o),t&&Object.assign(e,t),Object.freeze(e)}function g1(e,u){return Op((n,o)=>{let s=e(o);try{return s.update(n).digest()}catch(r){throw s.destroy(),r}},e,u)}var f1=e=>({oid:Uint8Array.from([6,9,96,134,72,1,101,3,4,2,e])});var iu=class{blockLen;outputLen;canXOF=!1;padOffset;isLE;buffer;view;finished=!1;length=0;pos=0;destroyed=!1;constructor(u,t,n,o){he(u,"blockLen"),he(t,"outputLen"),he(n,"padOffset"),m1(o,"isLE"),this.blockLen=u,this.outputLen=t,this.padOffset=n,this.isLE=o,this.buffer=new Uint8Array(u),this.view=fo(this.buffer)}update(u){go(this),au(u);let{view:t,buffer:n,blockLen:o}=this,s=u.length,r=!1;for(let a=0;a<s;){let i=Math.min(o-this.pos,s-a);if(i===o){if(s-a<2*o&&u.byteLength-a>=o){n.set(s===o?u:u.subarray(a,a+o)),this.process(t,0),n.fill(0),a+=o,r=!0;continue}let c=fo(u);for(;o<=s-a;a+=o)this.process(c,a);r=!0;continue}n.set(a===0&&i===s?u:u.subarray(a,a+i),this.pos),this.pos+=i,a+=i,this.pos===o&&(this.process(t,0),this.pos=0,r=!0)}return this.length+=u.length,r&&this.roundClean(),this}digestInto(u){go(this),d1(u,this),this.finished=!0;let{buffer:t,view:n,blockLen:o,isLE:s}=this,{pos:r}=this;t[r++]=128,t.fill(0,r),this.padOffset>o-r&&(this.process(n,0),t.fill(0)),p1(n,o-8,this.length*8,s),this.process(n,0),this.roundClean();let a=this.outputLen,i=a/4,c=this.get();if(a%4||i>c.length)throw new Error("invalid outputLen");for(let l=0,f=0;l<i;l++,f+=4){let y=c[l];s?(u[f]=y,u[f+1]=y>>>8,u[f+2]=y>>>16,u[f+3]=y>>>24):(u[f]=y>>>24,u[f+1]=y>>>16,u[f+2]=y>>>8,u[f+3]=y)}}digest(){let{buffer:u,outputLen:t}=this;this.digestInto(u);let n=u.slice(0,t);return this.destroy(),n}_cloneIntoMeta(u){let{buffer:t,length:n,finished:o,destroyed:s,pos:r}=this;return u.destroyed=s,u.finished=o,u.length=n,u.pos=r,r&&u.buffer.set(t),u}clone(){return this._cloneInto()}};function Ro(e,u,t){let n=0;for(let o=2,s=0;s<e.length;o++){let r=2;for(;o%r;)r++;if(r===o){let a=u(o)%1*4294967296|0;e[s++]=a,n=(n<<5)-n+a|0}}if(n!==t)throw new Error("invalid SHA2 constants");return e}var yo=Ro(new Uint32Array(8),Math.sqrt,-1516613119);var R1=Ro(new Int32Array(64),Math.cbrt,-366505483),cu=new Int32Array(new ArrayBuffer(64)),ho=!1;function wp(e,u,t){e[u]=t>>>24,e[u+1]=t>>>16,e[u+2]=t>>>8,e[u+3]=t}var Up=new Int32Array(8);function y1(e,u){let t=e[0],n=e[1],o=e[2],s=e[3],r=e[4],a=e[5],i=e[6],c=e[7],l=0,f=0;for(let y=0;y<64;y+=2){let E=y&15,h=u[E];if(y>=16){let G=u[E+1&15],q=u[E+14&15];h=(h+((G>>>7|G<<25)^(G>>>18|G<<14)^G>>>3)|0)+(u[E+9&15]+((q>>>17|q<<15)^(q>>>19|q<<13)^q>>>10)|0)|0,u[E]=h}l=((c+R1[y]|0)+h|0)+(i^r&(a^i))|0,l=l+((r>>>6|r<<26)^(r>>>11|r<<21)^(r>>>25|r<<7))|0,f=((t>>>2|t<<30)^(t>>>13|t<<19)^(t>>>22|t<<10))+(t&n^o&(t^n))|0,c=i,i=a,a=r,r=s+l|0,s=o,o=n,n=t,t=l+f|0;let M=y+1&15,D=u[M];if(y>=16){let G=u[M+1&15],q=u[M+14&15];D=(D+((G>>>7|G<<25)^(G>>>18|G<<14)^G>>>3)|0)+(u[M+9&15]+((q>>>17|q<<15)^(q>>>19|q<<13)^q>>>10)|0)|0,u[M]=D}l=((c+R1[y+1]|0)+D|0)+(i^r&(a^i))|0,l=l+((r>>>6|r<<26)^(r>>>11|r<<21)^(r>>>25|r<<7))|0,f=((t>>>2|t<<30)^(t>>>13|t<<19)^(t>>>22|t<<10))+(t&n^o&(t^n))|0,c=i,i=a,a=r,r=s+l|0,s=o,o=n,n=t,t=l+f|0}e[0]=t+e[0]|0,e[1]=n+e[1]|0,e[2]=o+e[2]|0,e[3]=s+e[3]|0,e[4]=r+e[4]|0,e[5]=a+e[5]|0,e[6]=i+e[6]|0,e[7]=c+e[7]|0}function Fp(e,u,t,n,o,s){s.set(t);for(let a=0;;a+=64){let i=Math.min(64,Math.max(0,u-a)),c=0;for(;c+4<=i;c+=4){let E=a+c;o[c>>>2]=e[E]<<24|e[E+1]<<16|e[E+2]<<8|e[E+3]}for(let E=c>>>2;E<16;E++)o[E]=0;let l=0,f=24;for(;c<i;c++,f-=8)l|=e[a+c]<<f;u>=a&&i<64&&(o[c>>>2]=l|128<<f);let y=u-a<56;if(y&&(o[15]=u*8),y1(s,o),y)break}let r=new Uint8Array(n);for(let a=0;a<n;a+=4)wp(r,a,s[a>>>2]);return r}function Bp(e,u,t,n){let o=!ho,s=o?cu:new Int32Array(16),r=o?Up:new Int32Array(8);o&&(ho=!0);try{return Fp(e,u,t,n,s,r)}finally{for(let a=0;a<16;a++)s[a]=0;for(let a=0;a<8;a++)r[a]=0;o&&(ho=!1)}}function Wp(e,u){let t=e.outputLen;return b1(e,119,(n,o)=>Bp(n,o,u,t))}var So=class extends iu{S;constructor(u,t){super(64,u,8,!1);let n=new Int32Array(8);n.set(t),this.S=n}get(){return this.S}_cloneInto(u){return(u||=new this.constructor).S.set(this.S),this._cloneIntoMeta(u)}process(u,t){for(let n=0;n<16;n++,t+=4)cu[n]=u.getInt32(t,!1);y1(this.S,cu)}roundClean(){for(let u=0;u<16;u++)cu[u]=0}destroy(){this.destroyed=!0,this.buffer.fill(0);for(let u=0;u<8;u++)this.S[u]=0}},Eo=class extends So{constructor(){super(32,yo)}};var h1=Wp(g1(()=>new Eo,f1(1)),yo);var S1=512,Se=12,jp=16,E1=/^(?:rooms\/)?([a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?)$/;function B0(e){if(Number.isSafeInteger(e)&&(e=String(e)),typeof e!="string"||!e||new RegExp("\\p{Cs}","u").test(e)||Ue(e).length>S1)throw new w(`a room's id must be a text of 1 to ${S1} bytes`,{metadata:{field:"name"}});let u=e.indexOf("/");return E1.exec(e)?.[1]??(u<0?xo(e,28,32):xo(e.slice(0,u),Se,24)+T1(e,24))}function _1(e,u){try{return u&&B0(u)===e?u:e}catch{return e}}function Kp(e){if(x1(e)===e)return Hp(e),e;if(/^[^/]*\/$/.test(e))return xo(e.slice(0,-1),Se,24);let u="must be the start of a name, such as `chat-`, or of ids up to their first slash, such as `Org:42/`";throw new w(`the prefix "${e}" ${u}`,{metadata:{field:"prefix",rule:u}})}var _o=new Set;function Hp(e){e.length<=Se||e.includes("0z0")||_o.has(e)||_o.size>=jp||(_o.add(e),console.warn(`the prefix "${e}" skips all rooms whose id has a slash, because their names keep ${Se} characters of it: to cover those, use "${e.slice(0,Se)}", or one group such as "${e}42/"`))}function US(e){return e.endsWith("*")?`${Kp(e.slice(0,-1))}*`:e&&B0(e)}function FS(e){return E1.test(e)&&/^rooms\/|0z0[0-9a-f]{32,}$/.test(e)}function xo(e,u,t){return`${x1(e).slice(0,u)}0z0${T1(e,t)}`}function x1(e){return/^[a-z0-9][a-z0-9-]*/.exec(e)?.[0]??""}function T1(e,u){return v1(h1(Ue(e))).slice(0,u)}var Jp=64,Qp=4096,$p=6e4,Yp=["NOT_YET_AVAILABLE","SCOPE_MISSING"],zp=[1,2,4],Xp=["GetToolkit","ReadFile"],{callBundle:pu}=eu.method;function M1(e,u,t,n){return zp.includes(e)&&!Xp.includes(u.name)&&!t.forUpdate&&n.length<=Qp}var lu=class{constructor(u){this.connection=u}connection;#e=0;#u=0;#t=new Map;async call(u,t){let n=this.#e++===0||performance.now()<this.#u;try{let o=n?void 0:await this.#n(u).add(u);return o?P(u.method.output,o):await t(this.connection,u)}finally{this.#e--}}#n({headers:u,timeoutMs:t}){let n=t+JSON.stringify(u),o=this.#t.get(n);if(o&&!o.isFull)return o;let s=new To(this.connection,()=>this.#u=performance.now()+$p);return this.#t.set(n,s),this.connection.afterTurn(()=>{this.#t.delete(n),s.send(u,t)}),s}},To=class{constructor(u,t){this.connection=u;this.pauseBundling=t}connection;pauseBundling;#e=new Map;#u=[];#t=0;#n;#o;get isFull(){return this.#e.size===Jp}async add(u){let{signal:t}=u;t?.throwIfAborted();let n=new Promise(r=>this.#e.set(u,r)),o=S0(t,()=>{this.#s(u,{error:t?.reason}),this.#r()}),s=await n;if(o(),s&&"error"in s)throw s.error;return s}async send(u,t){if(this.#e.size<2)return this.#i();try{let n={message:this.#a,end:this.#c},o=this.#n=await this.connection.open(pu,"short",n,u);if(this.#u=[...this.#e.keys()],this.#t=this.#u.length,this.#t===0)return o.finish();let s=()=>o.finish(o0(this.connection.address,`silence for ${t} ms`));this.#o=setTimeout(s,t);let r=this.#u.map(({method:i,body:c})=>({method:`/${so(i)}`,request:c})),a=a0(pu.input,L(pu.input,{calls:r}));o.wire.write(u0([P0(a.length),a])),o.wire.end()}catch(n){this.#i({error:n}),this.#n?.finish()}}#a=u=>{for(let{callIndex:t,response:n,status:o}of P(pu.output,u).answers){let s=o&&_0(o);s?.code==="UNAUTHENTICATED"&&this.connection.credential.discard(s,this.#n?.token);let r=this.#u[t];r&&this.#s(r,s?{error:s}:n.slice()),this.#t--}this.#r()};#c=u=>{if(clearTimeout(this.#o),this.#e.size===0)return;u??=o0(this.connection.address,"the bundle ended before the call's answer");let t=u.code==="UNIMPLEMENTED"||Yp.includes(u.reason);t&&this.pauseBundling();let n=!t&&(!u.reason||u.reason==="DRAINING");this.#i(n?{error:u}:void 0)};#r(){this.#e.size===0&&this.#t>0&&this.#n?.finish()}#s(u,t){this.#e.get(u)?.(t),this.#e.delete(u)}#i(u){for(let t of this.#e.keys())this.#s(t,u)}};var d0={...ga.method,...eu.method,...fa.method,...Ra.method,...La.method,...Ga.method,...Sa.method,...Ea.method,...Ca.method,...Aa.method,...Na.method,...Pa.method,..._a.method,...Oa.method,...wa.method,...Fa.method,...xa.method,...Ba.method,...Wa.method,...ja.method,...Ka.method,...Ha.method,...Ma.method,...Va.method,...Ja.method,...Qa.method,...$a.method,...Ya.method,...za.method,...Xa.method,...Za.method,...e1.method,...su.method,...t1.method,...n1.method,...Da.method,...qa.method,...o1.method,...s1.method,...r1.method,...a1.method,...i1.method,...c1.method};var Zp=12e3,el=12e4,ul=66e4,tl=5e5,nl=6e4,ol=983040,sl=/^(CallTool|WatchTable|CreateTableIndex|ImportSqlRows|IngestMemory|Optimize.*)$/,rl=1<<20,al=64<<20,Mo=new Map;function b8(e){let u=new lu(e),t=o=>(s,r={})=>{let a={...L(o.input,s)};return o.methodKind==="unary"?il(e,u,o,a,r):pl(e,o,a,r.signal)},n=Object.entries(d0).filter(([o])=>o!=="connect");return Object.fromEntries(n.map(([o,s])=>[o,t(s)]))}var g8=1e3;async function*q1(e,u,t){let n=u.pageToken??"";do{let o=await e({...u,pageToken:n},t);yield o,n=o.nextPageToken}while(n)}function W0(e){if(e===void 0)throw new Q0("the response lacks a required field");return e}function Ee(e){return e instanceof q0?e:new q0(`the request may or may not have taken effect: ${s0(e)}`,{cause:e})}function Do(e){return Mo.has(e)||Mo.set(e,Wn(e,ba)),W0(Mo.get(e))}async function il(e,u,t,n,{signal:o,withoutId:s}){let{kind:r,effect:a,repeat:i}=Do(t);n.requestId===""&&!n.restarted&&!s&&(n.requestId=hr());let c=(t===d0.executeSql||t===d0.queryTables)&&n.readOnly,l=a===1||i===1||c,f=s||!!n.requestId&&!n.take,y=Date.now()+tl,E=a0(t.input,n),h={method:t,body:E,headers:de(),timeoutMs:cl(t,n),signal:o},M=M1(r,t,n,E),D=new c0(e),G=!1;for(;;)try{return await(M?u.call(h,D1):D1(e,h))}catch(q){let Lo=q instanceof M0,w1=!Lo&&e.hasAnswered&&(r===10?q instanceof W:x0(q));G||=w1&&!l&&!(q instanceof $0);let U1=l||f&&Date.now()<y;if(D.allow(q)&&(U1||Lo||!x0(q))&&!D.areExhausted)await D.pauseAfter(q,o);else{let F1=D.allow(q)||q?.code==="UNAUTHENTICATED";throw G&&F1?Ee(q):q}}}async function D1(e,u){let t;for await(t of I1(e,u));return W0(t)}function cl(e,{wait:u,timeout:t}){if(Do(e).slow)return ul;if(e===d0.uploadPart||e===d0.readFile)return el;let n=e!==d0.callTool?0:t?y0(t):6e4;return Zp+n+(u?y0(u):0)}async function*pl(e,u,t,n){let{resume:o}=Do(u),s=new c0(e),r=!1;for(;;)try{let a=a0(u.input,t),i={method:u,body:a,headers:de(),timeoutMs:nl,signal:n};for await(let c of I1(e,i)){r=!0,s.reset();let{revision:l=0n}=c;t.afterRevision!==void 0&&l>t.afterRevision&&(t.afterRevision=l),o===2&&(t.create=!1),yield c}return}catch(a){if(o===0&&(r||x0(a)||a instanceof K))throw a instanceof W&&u===d0.streamTool?Ee(a):a;if(a instanceof K)return;if(!s.allow(a))throw a;await s.pauseAfter(a,n).catch(()=>n?.throwIfAborted())}}async function*I1(e,{method:u,body:t,headers:n,timeoutMs:o,signal:s}){s?.throwIfAborted();let r=new h0,a=new Y,i=0,c=!1,l=u.methodKind!=="unary"||sl.test(u.name)||t.length>ol,f={message(h){r.push(h),i+=h.length,i>rl&&y.wire.pause?.(),i>al&&y.finish(new W("the program reads the stream too slowly")),a.notify()},end(h){c=!h,a.fail(h)}},y=await e.open(u,l?"long":"short",f,n),E=S0(s,()=>y.finish());try{for(s?.throwIfAborted(),y.wire.write(u0([P0(t.length),t])),y.wire.end();;){r.length===0&&y.wire.resume?.(),await a.atMost(o,()=>r.length>0||c,s);let h=r.shift();if(!h&&c)return;if(!h)throw o0(e.address,`silence for ${o} ms`);i-=h.length,yield P(u.output,h)}}finally{E(),y.finish()}}var L1=["room","document","file","database","table","memory"],k1=["room","id","lastId","kind","path","pathPrefix","deleter","since","all"],G1="rooms/-",C1=class{#e;#u;constructor(u,t=G1){this.#e=u,this.#u=t}async*list(u={},t){for await(let n of q1(this.#e.listTrash,this.#n(u),t))yield*n.entries.map(ll)}async restore(u,t={}){let n=A1(u);if(n.length===0)throw new z0("the deletion has put nothing into the trash");let o=0,s;for(let r of n)try{o+=await this.#t(r,t)}catch(a){if(!(a instanceof d)||x0(a))throw a;s??=a}if(s)throw s;return o}async purge(u,t){let n=0;for(let o of A1(u))n+=Number((await this.#e.purgeTrash(this.#n(o),t)).purgedCount);return n}async#t(u,{newPath:t,signal:n}){let o=this.#n(u);if(o.parent===G1)throw j0("room","is required, because one call restores in one room");if(u.kind!=="room")return ml(await this.#e.restoreTrash({...o,newPath:t},{signal:n}));if(t)throw j0("newPath","must be absent, because a room comes back only under its own name");return await this.#e.undeleteRoom({name:o.parent,trashId:u.id},{signal:n}),1}#n({room:u,id:t,lastId:n,kind:o,path:s,pathPrefix:r,deleter:a,since:i}){if(o!==void 0&&!L1.includes(o))throw j0("kind",`must be one of ${L1.join(", ")}`);let c={kind:o&&tu[o.toUpperCase()],sinceTime:i&&ar(i)};return{parent:u===void 0?this.#u:`rooms/${B0(u)}`,filter:{id:t,lastId:n,path:s,pathPrefix:r,deleter:a,...c}}}};function ll(e){let{id:u,path:t,branch:n,annotations:o,sizeBytes:s,deleter:r}=e,a=B0(e.room),i={room:a,roomId:_1(a,o.id),annotations:o,id:u,path:t,branch:n},c={deleteTime:Ln(e.deleteTime),expireTime:Ln(e.expireTime)};return{...i,kind:tu[e.kind].toLowerCase(),sizeBytes:s,deleter:r,...c}}function M8(e,u,t){let n=[];for(let{trashId:o}of t.filter(({trashId:s})=>s)){let s=n.at(-1);s&&BigInt(s.lastId??s.id)+1n===BigInt(o)?s.lastId=o:n.push({id:o})}return n.map(o=>({room:B0(e),kind:u,...o}))}function A1(e){let u=Array.isArray(e)?e:[{...e}];for(let t of u.filter(({id:n})=>!n)){let n=Object.entries(t);if(n.length===0)throw j0("filter","needs a condition, or `all: true`");for(let[o,s]of n){if(!k1.includes(o))throw j0(o,`is none of the conditions ${k1.join(", ")}`);if(!s)throw j0(o,"is empty, so it would select every entry: give a value, or leave it out")}}return u}function ml({restoredCount:e,failedCount:u,failures:[t]}){if(!t)return Number(e);let{path:n}=W0(t.entry),o=`${u} of the entries stay in the trash, such as ${n}: ${t.message}`;throw new(Te.get(t.reason)??d)(o,{reason:t.reason,metadata:{path:n}})}function j0(e,u){return new w(`\`${e}\` ${u}`,{metadata:{field:e,rule:u}})}var dl=new Set(ou.fields.filter(({number:e})=>e>=20&&e<60).map(e=>e.localName));function N1(e){return dl.has(e)}function mu(e,u,t=0n){return a0(ou,L(ou,{subscription:t,body:{case:e,value:u}}))}function qo(e,u,t){let o=new f0().tag(1,x.Varint).uint64(u).tag(2,x.Varint).uint64(t).finish();return[P0(o.length+e.length),o,e]}var Io=40,vl=64,_e=class{sequence=0;sent=new Map;waiting=new h0;#e=new h0;#u=0;#t=0;get acknowledged(){return(this.#e.peek()?.sequence??this.sequence+1)-1}get hasUnansweredWrite(){return this.#e.length>0}get isEmpty(){return this.sent.size+this.waiting.length===0}admit(u){let t=this.waiting.peek();if(t){if(t.isWrite){let n=t.body.length+Io;if((this.#e.length>=u.maxUnacknowledgedFrames||this.#u+n>u.maxUnacknowledgedBytes)&&this.hasUnansweredWrite)return;this.#e.push({sequence:this.sequence+1,bytes:n}),this.#u+=n}else{if(this.#t>=vl)return;this.#t++}return this.sent.set(++this.sequence,t),this.waiting.shift()}}answer(u){let t=this.sent.get(u);this.sent.delete(u),t&&!t.isWrite&&this.#t--;for(let n;(n=this.#e.peek())&&!this.sent.has(n.sequence);this.#e.shift())this.#u-=n.bytes;return t}};var bl=3e3,gl=7,P1=5e3,fl=(3<<20)+65536,O1=class{constructor(u,t,n=""){this.connection=u;this.room=t;this.roomUid=n;this.isResting=n!=="",this.#s=new c0(u),this.#g().catch(o=>this.#b(o))}connection;room;roomUid;status="connecting";isResting=!1;limits=L(ha);participant;flushBatch;observers=new Set;changed=new Y;#e=new _e;#u=new Map;#t=0n;#n=new Uint8Array;#o;#a;#c;#r=[];#s;#i;#p=!1;#l=new AbortController;async request(u,t){this.#m(),this.flushBatch?.();let n=mu(u,t),o=(this.limits.maxFrameBytes||fl)-Io;if(n.length>o){let s=`the request has ${n.length} bytes, and the limit is ${o}: store large data as a file`;throw new K0(s,{metadata:{field:u,limit:String(o)}})}for(let s;;){let r=await new Promise((i,c)=>{this.#e.waiting.push({body:n,isWrite:N1(u),resolve:i,reject:c}),this.#f()});if(r.body.case!=="status")return r.body.value;let a=_0(r.body.value);if(s??=new c0(this.connection),!(a instanceof v0||a instanceof b0)||s.areExhausted)throw a;await s.pauseAfter(a,this.#l.signal)}}tell(u,t,n){this.status==="connected"&&this.#R(mu(u,t,n),0)}subscribe(u){this.#m();let t=++this.#t;return this.tell("subscribe",u.request(0n),t),this.#u.set(t,{subscriber:u,seen:0n}),()=>{this.#u.delete(t)&&this.tell("unsubscribe",{},t)}}async*whileOpen(u,t){this.#m();let n=new AbortController,o={isBusy:()=>!0,ended:r=>n.abort(r)},s=S0(t,()=>n.abort(t?.reason));this.observers.add(o);try{yield*u(n.signal)}catch(r){Oo(K)(r)}finally{s(),this.observers.delete(o)}}close(){let u=async()=>{this.flushBatch?.(),await this.changed.atMost(P1,()=>this.#e.isEmpty),this.status==="connected"&&(this.tell("ping",{}),this.#y(),this.#p=!0,this.#o?.wire.end(),await this.changed.atMost(P1,()=>this.status!=="connected"))},t=()=>this.#b(new K(`${this.room} is closed`));return this.#i??=u().then(t,t)}rest(){if(!(this.status!=="connected"||this.#i||this.participant||!this.#e.isEmpty)&&!(this.#u.size>0||[...this.observers].some(u=>u.isBusy?.()))){this.isResting=!0,this.#o?.finish(),this.#c?.();for(let u of this.observers)u.rested?.()}}keepAwake(){this.#m();let u={isBusy:()=>!0};return this.observers.add(u),()=>{this.observers.delete(u)}}#m(){if(this.isResting){this.isResting=!1,this.#v(),this.changed.notify();for(let u of this.observers)u.woken?.()}this.#l.signal.throwIfAborted()}#v(){this.#c=this.connection.credential.hold({renewed:u=>{this.#a=u,this.tell("ping",{token:u})},signedOut:u=>{this.#o?.wire.end(),this.#b(u)}})}async#g(){for(this.isResting?await this.changed.until(()=>!this.isResting):this.#v();;){let u=await this.#d().catch(t=>t);if(this.#p||this.status==="closed")throw new K(`${this.room} is closed`);if(this.isResting){await this.changed.until(()=>!this.isResting);continue}if(u instanceof J0&&this.#n.length>0){this.#M(u);continue}if(!this.#s.allow(u))throw u;if(this.#s.areExhausted){if(!this.roomUid)throw u;this.#h(u)}await this.#s.pauseAfter(u,this.#l.signal)}}async#d(){let u=new Y,t=0,n=await this.connection.open(su.method.connect,"long",{message:r=>{t=0,this.#E(P(u1,r))},end:r=>{this.status==="connected"&&!this.#p&&this.#S("connecting"),this.#r=[],u.fail(r??new W("the gateway ended the session"))}});if(this.status==="closed")return n.finish();this.#o=n;let o=mu("hello",{room:this.room,resumeToken:this.#n,sentSequence:BigInt(this.#e.sequence),unanswered:this.#e.hasUnansweredWrite});n.wire.write(u0(qo(o,0,0)));let s=setInterval(()=>{++t>gl?n.finish(o0(this.connection.address,"pings got no answer")):this.tell("ping",{})},bl);await u.until(()=>!1).finally(()=>clearInterval(s))}#E(u){let{body:t}=u;if(u.replyTo>0n)this.#e.answer(Number(u.replyTo))?.resolve(u),this.#f(),this.#i&&this.changed.notify();else if(u.subscription>0n)this.#_(u);else if(t.case==="welcome")this.#x(t.value);else if(t.case==="goAway"){let n=t.value.reconnectAfter&&y0(t.value.reconnectAfter);this.#o?.finish(new W(t.value.reason,{retryAfterMs:n}))}else if(t.case==="callBatch")for(let n of this.observers)n.calls?.(t.value);else if(t.case==="status")for(let n of this.observers)n.detached?.(_0(t.value))}#_({subscription:u,revision:t,body:n}){let o=this.#u.get(u);if(o)try{if(n.case==="status")throw _0(n.value);n.case==="eventBatch"&&o.subscriber.events(n.value.events),n.case==="live"&&o.subscriber.live?.(n.value.stateVector),n.case!=="gap"&&t>o.seen&&(o.seen=t)}catch(s){n.case!=="status"&&this.tell("unsubscribe",{},u),this.#u.delete(u),o.subscriber.ended(s)}}#x(u){if(this.roomUid&&this.roomUid!==u.roomUid)return this.#b(new V0(`${this.room} was deleted and created again: open it again`));if(this.roomUid=u.roomUid,this.#n=u.resumeToken,this.limits=W0(u.limits),this.#s.reset(),this.status==="connecting"){this.#S("connected"),this.#a&&this.#a!==this.#o?.token&&this.tell("ping",{token:this.#a}),this.participant&&this.tell("attachParticipant",this.participant);for(let[t,{subscriber:n,seen:o}]of this.#u)this.tell("subscribe",n.request(o),t);for(let[t,n]of this.#e.sent)this.#R(n.body,t);this.#f()}for(let t of this.observers)t.welcomed?.()}#f(){if(!(this.status!=="connected"||this.#p))for(let u;u=this.#e.admit(this.limits);)this.#R(u.body,this.#e.sequence)}#R(u,t){let n=Math.min(this.#e.acknowledged,t>0?t-1:1/0);this.#r.push(...qo(u,t,n)),this.#T()}#T=Br(()=>this.#y());#y(){this.#r.length>0&&this.#o?.wire.write(u0(this.#r.splice(0)))}#M(u){let t=this.#e;this.#e=new _e,this.#n=new Uint8Array;for(let n of t.sent.values())n.isWrite?n.reject(Ee(u)):this.#e.waiting.push(n);for(let n of t.waiting.takeAll())this.#e.waiting.push(n)}#h(u){for(let t of this.#e.sent.values())t.reject(t.isWrite?Ee(u):u);for(let t of this.#e.waiting.takeAll())t.reject(u)}#S(u){this.status=u,this.changed.notify()}#b(u){if(this.status!=="closed"){this.status="closed",this.isResting=!1,this.#c?.(),this.#l.abort(u),this.#o?.finish(),this.#h(u);for(let{subscriber:t}of this.#u.values())t.ended(u);this.#u.clear();for(let t of this.observers)t.ended?.(u);this.changed.fail(u)}}};export{f0 as a,H as b,L as c,a0 as d,P as e,d as f,W as g,K as h,ko as i,Go as j,Co as k,Ao as l,No as m,Po as n,s0 as o,Oo as p,w as q,vu as r,K0 as s,gu as t,V0 as u,yu as v,hu as w,Su as x,xu as y,Mu as z,qu as A,Gu as B,Au as C,q0 as D,Q0 as E,Wu as F,Ku as G,Qu as H,ut as I,ot as J,st as K,Rt as L,ht as M,St as N,Et as O,_t as P,xt as Q,Tt as R,Dt as S,Nt as T,Pt as U,Ft as V,Wt as W,sn as X,de as Y,Ib as Z,o0 as _,ar as $,Qi as aa,cr as ba,y0 as ca,fr as da,Rr as ea,mc as fa,Ue as ga,yr as ha,vd as ia,bd as ja,gd as ka,Ln as la,fd as ma,u0 as na,Rd as oa,hr as pa,P0 as qa,_c as ra,sv as sa,_0 as ta,la as ua,S0 as va,Y as wa,Dv as xa,Fr as ya,Br as za,h0 as Aa,x0 as Ba,da as Ca,c0 as Da,Zc as Ea,ep as Fa,up as Ga,Sg as Ha,tp as Ia,uf as Ja,tf as Ka,nf as La,of as Ma,ig as Na,np as Oa,op as Pa,ip as Qa,tu as Ra,vR as Sa,bR as Ta,SR as Ua,dp as Va,uy as Wa,ja as Xa,xy as Ya,Ty as Za,My as _a,sh as $a,rh as ab,lh as bb,mh as cb,dh as db,B0 as eb,_1 as fb,Kp as gb,Hp as hb,US as ib,FS as jb,b8 as kb,g8 as lb,q1 as mb,W0 as nb,Ee as ob,C1 as pb,M8 as qb,O1 as rb};
