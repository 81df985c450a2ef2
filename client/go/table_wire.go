package keel

// These are the numbers for tables and queues in api/keel/kv.proto and tables.proto. A test compares
// each with the declaration that its comment names.
const (
	fieldRequestInsert  = 1001 // RequestOp.request_insert
	fieldRequestUpdate  = 1002 // RequestOp.request_update
	fieldRequestQuery   = 1003 // RequestOp.request_query
	fieldRequestEnqueue = 1004 // RequestOp.request_enqueue
	fieldRequestClaim   = 1005 // RequestOp.request_claim
	fieldRequestSettle  = 1006 // RequestOp.request_settle
	fieldResponseInsert = 1001 // ResponseOp.response_insert
	fieldResponseUpdate = 1002 // ResponseOp.response_update
	fieldResponseQuery  = 1003 // ResponseOp.response_query
	fieldResponseClaim  = 1005 // ResponseOp.response_claim
	fieldResponseSettle = 1006 // ResponseOp.response_settle
	fieldTxnMode        = 1000 // TxnRequest.mode
	modeBranches        = 0    // TxnRequest.BRANCHES
	modeSteps           = 1    // TxnRequest.STEPS
	modePreview         = 2    // TxnRequest.PREVIEW

	fieldCreateName    = 1 // CreateTableRequest.name
	fieldCreateIndexes = 2 // CreateTableRequest.indexes
	fieldCreateQueue   = 3 // CreateTableRequest.queue
	fieldCreateRevive  = 4 // CreateTableRequest.revive
	fieldDropName      = 1 // DropTableRequest.name
	fieldDropIndex     = 2 // DropTableRequest.index
	fieldListName      = 1 // ListTablesRequest.name
	fieldTables        = 2 // TablesResponse.tables
	fieldTableIndexes  = 2 // Table.indexes
	fieldIndexFields   = 1 // Index.fields
	fieldIndexUnique   = 2 // Index.unique
	fieldIndexState    = 3 // Index.state
	fieldIndexFailure  = 5 // Index.failure
	stateBuilding      = 1 // Index.BUILDING
	stateFailed        = 2 // Index.FAILED
	fieldQueueAttempts = 1 // QueueSettings.max_attempts
	fieldQueueBackoff  = 2 // QueueSettings.backoff_ms

	fieldReferenceField   = 1 // Reference.field
	fieldReferenceInsert  = 2 // Reference.insert
	fieldInsertTable      = 1 // InsertRequest.table
	fieldInsertValue      = 2 // InsertRequest.value
	fieldInsertID         = 3 // InsertRequest.id
	fieldInsertReferences = 4 // InsertRequest.references
	fieldInsertTTL        = 5 // InsertRequest.ttl_ms
	fieldInsertedNumber   = 1 // InsertResponse.number

	fieldUpdateTable      = 1 // UpdateRequest.table
	fieldUpdateID         = 2 // UpdateRequest.id
	fieldUpdateExpected   = 3 // UpdateRequest.expected
	fieldUpdateSet        = 4 // UpdateRequest.set
	fieldUpdateBase       = 5 // UpdateRequest.base
	fieldUpdateRemove     = 6 // UpdateRequest.remove
	fieldUpdateAdd        = 7 // UpdateRequest.add
	fieldUpdateReferences = 8 // UpdateRequest.references
	fieldUpdateReturnsRow = 9 // UpdateRequest.returns_row
	fieldUpdatedValue     = 1 // UpdateResponse.value
	fieldIncrementField   = 1 // UpdateRequest.field
	fieldIncrementDelta   = 2 // UpdateRequest.delta
	fieldIncrementMin     = 3 // UpdateRequest.min
	fieldIncrementMax     = 4 // UpdateRequest.max

	fieldQueryTable       = 1  // QueryRequest.table
	fieldQueryEqual       = 2  // QueryRequest.equal
	fieldQueryOrderBy     = 3  // QueryRequest.order_by
	fieldQueryAtLeast     = 4  // QueryRequest.at_least
	fieldQueryAbove       = 5  // QueryRequest.above
	fieldQueryAtMost      = 6  // QueryRequest.at_most
	fieldQueryBelow       = 7  // QueryRequest.below
	fieldQueryReverse     = 8  // QueryRequest.reverse
	fieldQueryLimit       = 9  // QueryRequest.limit
	fieldQueryCursor      = 10 // QueryRequest.cursor
	fieldQueryRevision    = 11 // QueryRequest.revision
	fieldQueryKey         = 12 // QueryRequest.key
	fieldQueryRangeEnd    = 13 // QueryRequest.range_end
	fieldQueryReferences  = 14 // QueryRequest.references
	fieldQueryFields      = 15 // QueryRequest.fields
	fieldQueryCountOnly   = 16 // QueryRequest.count_only
	fieldQueryDigest      = 17 // QueryRequest.digest
	fieldPageRows         = 1  // QueryResponse.rows
	fieldPageCursor       = 2  // QueryResponse.cursor
	fieldPageDigest       = 3  // QueryResponse.digest
	fieldPageCount        = 4  // QueryResponse.count
	fieldPagePending      = 5  // QueryResponse.pending_fields
	fieldPendingRow       = 1  // QueryResponse.row
	fieldPendingReference = 2  // QueryResponse.reference
	fieldRowKey           = 1  // KeyValue.key
	fieldRowValue         = 5  // KeyValue.value

	fieldEnqueueQueue      = 1 // EnqueueRequest.queue
	fieldEnqueueBody       = 2 // EnqueueRequest.body
	fieldEnqueueReferences = 3 // EnqueueRequest.references
	fieldEnqueueDelay      = 4 // EnqueueRequest.delay_ms
	fieldClaimQueue        = 1 // ClaimRequest.queue
	fieldClaimDuration     = 2 // ClaimRequest.duration_ms
	fieldAwaitQueue        = 1 // AwaitTaskRequest.queue
	fieldAwaitWait         = 2 // AwaitTaskRequest.wait_ms
	fieldAwaitedIsDue      = 2 // AwaitTaskResponse.is_due
	fieldClaimedTask       = 2 // ClaimResponse.task
	fieldTaskNumber        = 1 // Task.number
	fieldTaskBody          = 2 // Task.body
	fieldTaskAttempts      = 3 // Task.attempts
	fieldTaskClaim         = 4 // Task.claim
	fieldTaskError         = 5 // Task.error
	fieldSettleQueue       = 1 // SettleRequest.queue
	fieldSettleNumber      = 2 // SettleRequest.number
	fieldSettleClaim       = 3 // SettleRequest.claim
	fieldSettleAction      = 4 // SettleRequest.action
	fieldSettleDuration    = 5 // SettleRequest.duration_ms
	fieldSettleError       = 6 // SettleRequest.error
	actionFinish           = 0 // SettleRequest.FINISH
	actionExtend           = 1 // SettleRequest.EXTEND
	actionFail             = 2 // SettleRequest.FAIL
	actionRelease          = 4 // SettleRequest.RELEASE
	fieldSettledIsDead     = 1 // SettleResponse.is_dead
)
