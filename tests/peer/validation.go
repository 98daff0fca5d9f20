package main

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"garage-holdfast/tests/peer/v1beta1"
	"garage-holdfast/tests/peer/v1beta2"

	"k8s.io/apimachinery/pkg/util/validation"
	"sigs.k8s.io/controller-runtime/pkg/webhook/admission"
)

const (
	verifyKey  = "garage.rajsingh.info/verify-redundancy"
	holdKey    = "garage.rajsingh.info/node-local-out-of-service"
	replaceKey = "garage.rajsingh.info/node-local-replace-identity"
	pinKey     = "garage.rajsingh.info/node-local-pool-recovery-node-id"
)

var nodeID = regexp.MustCompile(`^[0-9a-fA-F]{64}$`)

// member is what an operator reads from the GarageNodes in its cache.
type member struct{ pool, node, id, pin string }

// clusterValidator validates the service annotations of a GarageCluster, V1 to V9. It has members by namespace/name.
type clusterValidator struct{ members map[string][]member }

func (v *clusterValidator) ValidateCreate(_ context.Context, c *v1beta2.GarageCluster) (admission.Warnings, error) {
	for _, key := range []string{holdKey, replaceKey} {
		if _, set := c.Annotations[key]; set {
			return nil, fmt.Errorf("%s: a GarageCluster that is being created has no members; create it without", key)
		}
	}
	return nil, checkToken(c.Annotations[verifyKey])
}

func (v *clusterValidator) ValidateDelete(context.Context, *v1beta2.GarageCluster) (admission.Warnings, error) {
	return nil, nil
}

func (v *clusterValidator) ValidateUpdate(_ context.Context, old, c *v1beta2.GarageCluster) (admission.Warnings, error) {
	if token := c.Annotations[verifyKey]; token != old.Annotations[verifyKey] {
		if err := checkToken(token); err != nil {
			return nil, err
		}
	}
	oldHold, hadHold := old.Annotations[holdKey]
	hold, hasHold := c.Annotations[holdKey]
	oldReplace, hadReplace := old.Annotations[replaceKey]
	replace, hasReplace := c.Annotations[replaceKey]
	holdSet := hasHold && (!hadHold || hold != oldHold)
	replaceSet := hasReplace && (!hadReplace || replace != oldReplace)

	service := old.Status.NodeLocalService
	if service != nil && slices.Contains([]string{"Applying", "Settling", "RepairingPins"}, service.Phase) &&
		(holdSet || replaceSet || hadReplace && !hasReplace) {
		return nil, fmt.Errorf("the replacement of %s/%s is in phase %s; wait until it is Completed",
			service.Pool, service.KubernetesNode, service.Phase)
	}
	if !holdSet && !replaceSet {
		return nil, nil
	}
	if hasHold && hasReplace {
		return nil, fmt.Errorf("%s and %s are never set together; remove one", holdKey, replaceKey)
	}
	key, value, parts := holdKey, hold, 2
	if replaceSet {
		key, value, parts = replaceKey, replace, 3
	}
	request := strings.Split(value, "/")
	if len(request) != parts || len(validation.IsDNS1123Label(request[0])) > 0 ||
		len(validation.IsDNS1123Subdomain(request[1])) > 0 || replaceSet && !nodeID.MatchString(request[2]) {
		return nil, fmt.Errorf("%s: %q is malformed; write POOL/NODE, and /ID of 64 hex characters to replace", key, value)
	}
	pool, node := request[0], request[1]
	if holdSet {
		if hadHold {
			return nil, fmt.Errorf("%s cannot go from %q to %q; remove it and wait first", key, oldHold, hold)
		}
		if service != nil && service.Phase != "InService" && service.Phase != "Completed" &&
			(service.Pool != pool || service.KubernetesNode != node) {
			return nil, fmt.Errorf("%s: %s/%s is in phase %s; wait for its end",
				key, service.Pool, service.KubernetesNode, service.Phase)
		}
	}
	if err := checkSite(c, holdSet); err != nil {
		return nil, fmt.Errorf("%s: %w", key, err)
	}
	if !slices.ContainsFunc(c.Spec.Storage.NodeLocalPools, func(p v1beta2.NodeLocalPool) bool { return p.Name == pool }) {
		return nil, fmt.Errorf("%s: pool %q is not in spec.storage.nodeLocalPools", key, pool)
	}
	members := v.members[c.Namespace+"/"+c.Name]
	i := slices.IndexFunc(members, func(m member) bool { return m.pool == pool && m.node == node })
	if i < 0 {
		return nil, fmt.Errorf("%s: Node %q has no GarageNode in pool %q", key, node, pool)
	}
	m := members[i]
	if replaceSet && (!strings.EqualFold(m.id, request[2]) || m.pin != "" && !strings.EqualFold(m.pin, request[2])) {
		return nil, fmt.Errorf("%s: the current identity of %s/%s is %.16s", key, pool, node, m.id)
	}
	return nil, nil
}

func checkToken(token string) error {
	if len(token) > 253 {
		return fmt.Errorf("%s: at most 253 characters", verifyKey)
	}
	return nil
}

// checkSite tells why this site cannot be serviced by annotation, or cannot spare a node.
func checkSite(c *v1beta2.GarageCluster, hold bool) error {
	layout, redundancy, replication := c.Spec.LayoutManagement, c.Status.Redundancy, c.Spec.Replication
	switch {
	case c.Spec.ConnectTo != nil || c.Spec.Storage == nil:
		return fmt.Errorf("the storage belongs to another GarageCluster")
	case layout != nil && layout.SiteRole == "Follower", len(c.Spec.RemoteClusters) > 0,
		redundancy != nil && redundancy.Coordination != nil:
		return fmt.Errorf("the site is federated; use its runbook")
	case hold && replication != nil && (replication.Factor == 1 ||
		replication.Factor == 2 && replication.ConsistencyMode != "dangerous"):
		return fmt.Errorf("factor %d cannot spare a node; raise it first", replication.Factor)
	}
	return nil
}

// nodeValidator keeps the recovery pin of a GarageNode. There is no API server from which it could read whether a
// replacement authorizes another.
type nodeValidator struct{}

func (nodeValidator) ValidateCreate(_ context.Context, n *v1beta1.GarageNode) (admission.Warnings, error) {
	return nil, checkPin(n)
}

func (nodeValidator) ValidateDelete(context.Context, *v1beta1.GarageNode) (admission.Warnings, error) {
	return nil, nil
}

func (nodeValidator) ValidateUpdate(_ context.Context, old, n *v1beta1.GarageNode) (admission.Warnings, error) {
	was, is := old.Annotations[pinKey], n.Annotations[pinKey]
	if was == is {
		return nil, nil
	}
	if was != "" {
		return nil, fmt.Errorf("%s: cannot change from %.16s without a replacement", pinKey, was)
	}
	return nil, checkPin(n)
}

func checkPin(n *v1beta1.GarageNode) error {
	pin, set := n.Annotations[pinKey]
	if set && (!nodeID.MatchString(pin) || n.Spec.Backing != "NodeLocalPool") {
		return fmt.Errorf("%s: only a member of a pool has one, of 64 hex characters", pinKey)
	}
	return nil
}
