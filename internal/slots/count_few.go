//go:build few_slots

package slots

// Count is smaller in the build for the controller's TestManySchedules, whose time goes into scans of all slots. No
// program or other test works with it.
const Count = 2048
